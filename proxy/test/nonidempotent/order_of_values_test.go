package nonidempotent_test

import (
	"bytes"
	"encoding/binary"
	"net"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/oncegate/oncegate/internal/wire"
	"github.com/oncegate/oncegate/proxy"
	"github.com/oncegate/oncegate/proxy/internal/produce/ask"
	. "github.com/oncegate/oncegate/proxy/internal/proxytest"
	"github.com/oncegate/oncegate/test/fake"
)

// A value is stored, but gets an error. The client writes it again while a newer value still waits
// for its answer. The log must end with the value that was written and acknowledged last.
func TestOldValueBehindOneInFlight(t *testing.T) {
	t.Parallel()
	for name, metadata := range map[string]int16{"topic ids": ask.WithTopicIDs, "no topic ids": ask.WithTopicIDs - 1} {
		t.Run(name, func(t *testing.T) {
			versions := kversion.V4_0_0()
			versions.SetMaxKeyVersion(int16(kmsg.Metadata), metadata)
			broker := fake.Start(t, kfake.SeedTopics(1, Topic), kfake.MaxVersions(versions))
			var produces atomic.Int32
			addr := ListenBefore(t, broker.ListenAddrs()[0], func(client, server net.Conn) {
				request, err := ReadFrame(client)
				for err == nil {
					WriteFrame(server, request)
					answer, _ := ReadFrame(server)
					nth := int32(0)
					if binary.BigEndian.Uint16(request) == uint16(kmsg.Produce) {
						nth = produces.Add(1)
					}
					if nth == 1 {
						answer = Refusal(produceValues("a"), wire.RequestTimedOut).AppendTo(bytes.Clone(answer[:5]))
					}
					if nth == 1 || nth == 2 { // these answers wait for the next request
						request, err = ReadFrame(client)
						WriteFrame(client, answer)
					} else {
						WriteFrame(client, answer)
						request, err = ReadFrame(client)
					}
				}
			})
			r := NewRigBefore(t, broker, []string{addr}, func(c *proxy.Config) { c.GiveUp = time.Minute })
			r.BrokerAddr = r.Addr().String()
			c, req := r.Dial(t), produceValues("a")
			first := sendTogether(c, []string{"a", "b"})
			Expect(t, "a", AnswersOf(c.Receive(req, first))[0].Code, wire.RequestTimedOut)
			c.Send(req)
			Expect(t, "b", AnswersOf(c.Receive(req, first+1)), []Answer{{0, 0, 1}})
			Expect(t, "a again", AnswersOf(c.Receive(req, first+2)), []Answer{{0, 0, 2}})
			Expect(t, "log", r.Direct(t).Values(), "aba")
		})
	}
}
