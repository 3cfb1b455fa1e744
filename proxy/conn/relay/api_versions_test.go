package relay_test

import (
	"encoding/binary"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/internal/kafka/wire"
	. "github.com/oncegate/oncegate/proxy/test/proxytest"
	"github.com/oncegate/oncegate/test/kit/tap"
)

// A broker takes only one successful ApiVersions before a login. So it must not get a version whose response Oncegate
// can't pass on. The client is told a version that both know.
func TestUnknownApiVersionsIsNotForwarded(t *testing.T) {
	t.Parallel()
	hello := kmsg.NewPtrApiVersionsRequest()
	newest := hello.MaxVersion()
	broker := NewBroker(t)
	addr := ListenBefore(t, broker.ListenAddrs()[0], tap.EachRequest(func(x *tap.Exchange) {
		if version := int16(binary.BigEndian.Uint16(x.Request[2:])); x.Key == kmsg.ApiVersions && version > newest {
			t.Errorf("the broker has got version %d", version)
		}
		x.Pass()
	}))
	r := NewRigBefore(t, broker, []string{addr})
	r.BrokerAddr = r.Addr().String() // only the bootstrap port leads through the tap
	c := r.Dial(t)

	hello.Version = newest + 1
	id := c.Send(hello)
	hello.Version = 0 // the format of the refusal
	refusal := c.Receive(hello, id).(*kmsg.ApiVersionsResponse)
	Expect(t, "the first response", refusal.ErrorCode, wire.UnsupportedVersion)
	hello.Version, hello.ClientSoftwareName, hello.ClientSoftwareVersion = refusal.ApiKeys[0].MaxVersion, "test", "1"
	Expect(t, "the second response", c.Ask(hello).(*kmsg.ApiVersionsResponse).ErrorCode, wire.None)
}
