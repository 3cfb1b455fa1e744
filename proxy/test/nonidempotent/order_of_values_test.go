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

	"github.com/oncegate/oncegate/proxy"
	"github.com/oncegate/oncegate/proxy/step/ask"
	. "github.com/oncegate/oncegate/proxy/test/proxytest"
	"github.com/oncegate/oncegate/test/kit/fake"
)

// A value is stored, but gets an error. The client writes a newer value, and the old one again while that still waits
// for its answer. The log must end with the value that was written and acknowledged last.
func TestOldValueBehindOneInFlight(t *testing.T) {
	t.Parallel()
	for name, metadata := range map[string]int16{"topic ids": ask.WithTopicIDs, "no topic ids": ask.WithTopicIDs - 1} {
		t.Run(name, func(t *testing.T) {
			versions := kversion.V4_0_0()
			versions.SetMaxKeyVersion(int16(kmsg.Metadata), metadata)
			broker := fake.Start(t, kfake.SeedTopics(1, Topic), kfake.MaxVersions(versions))
			var produces atomic.Int32
			sent := make(chan struct{})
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
						answer = Refusal(produceValues("a"), InDoubt).AppendTo(bytes.Clone(answer[:5]))
					}
					if nth == 3 { // b, behind the second copy of a
						<-sent
					}
					WriteFrame(client, answer)
					request, err = ReadFrame(client)
				}
			})
			r := NewRigBefore(t, broker, []string{addr}, func(c *proxy.Config) { c.GiveUp = time.Minute })
			r.BrokerAddr = r.Addr().String()
			c, req := r.Dial(t), produceValues("a")
			Expect(t, "a", c.Produce(req)[0].Code, InDoubt)
			first := sendTogether(c, []string{"b", "a"})
			Eventually(t, "b is in flight", func() bool { return produces.Load() == 3 })
			close(sent)
			Expect(t, "b", AnswersOf(c.Receive(req, first)), []Answer{{0, 0, 1}})
			Expect(t, "a again", AnswersOf(c.Receive(req, first+1)), []Answer{{0, 0, 2}})
			Expect(t, "log", r.Direct(t).Values(), "aba")
		})
	}
}
