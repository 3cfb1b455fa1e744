package listen_test

import (
	"fmt"
	"net"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/proxy"
	. "github.com/oncegate/oncegate/proxy/test/proxytest"
)

// Clients log in themselves, and Oncegate has just been started. A client that knows only a broker's
// port gets in, without asking the bootstrap address again.
func TestBrokersPortBeforeAnyBootstrap(t *testing.T) {
	t.Parallel()
	broker := Guarded(t, Users()...)
	r := NewRigBefore(t, broker, broker.ListenAddrs(), func(c *proxy.Config) { c.BrokerCount = 2 })
	c := r.As(t, "alice", "apple")
	told := c.Ask(kmsg.NewPtrMetadataRequest()).(*kmsg.MetadataResponse).Brokers[0]
	Expect(t, "address", net.JoinHostPort(told.Host, fmt.Sprint(told.Port)), r.BrokerAddr)
	c.MustBeClosed() // it may have led to another broker
	r.As(t, "alice", "apple")
	Expect(t, "brokers without a listener", r.Unbound(), nil)
	if conn, err := net.Dial("tcp", net.JoinHostPort(told.Host, fmt.Sprint(told.Port+1))); err == nil {
		conn.Close()
		t.Error("a port without a broker is still open")
	}
}

// Kafka names its brokers in any order. Those with high ids get the same ports in each Oncegate.
func TestPortsDontDependOnTheOrderOfBrokers(t *testing.T) {
	t.Parallel()
	for _, ids := range [][]int32{{1001, 1002}, {1002, 1001}} {
		r, _ := PassingRig(t, func(c *proxy.Config) { c.BrokerCount = 2 })
		c := r.Dial(t).As("alice", "apple")
		r.Broker.ControlKey(int16(kmsg.Metadata), func(req kmsg.Request) (kmsg.Response, error, bool) {
			r.Broker.KeepControl()
			resp := req.ResponseKind().(*kmsg.MetadataResponse)
			for _, id := range ids {
				resp.Brokers = append(resp.Brokers, kmsg.MetadataResponseBroker{NodeID: id, Host: "127.0.0.1", Port: id})
			}
			return resp, nil, true
		})
		c.Ask(kmsg.NewPtrMetadataRequest())
		Expect(t, "port of 1001", r.Brokers()[0].Port, r.Config.BrokerBase+1)
	}
}
