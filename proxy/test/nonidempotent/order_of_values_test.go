package proxy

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
	"github.com/oncegate/oncegate/proxy/internal/produce/ask"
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
			broker := fake.Start(t, kfake.SeedTopics(1, testTopic), kfake.MaxVersions(versions))
			var produces atomic.Int32
			addr := listenBefore(t, broker.ListenAddrs()[0], func(client, server net.Conn) {
				request, err := readFrame(client)
				for err == nil {
					writeFrame(server, request)
					answer, _ := readFrame(server)
					nth := int32(0)
					if binary.BigEndian.Uint16(request) == uint16(kmsg.Produce) {
						nth = produces.Add(1)
					}
					if nth == 1 {
						answer = refusal(produceValues("a"), wire.RequestTimedOut).AppendTo(bytes.Clone(answer[:5]))
					}
					if nth == 1 || nth == 2 { // these answers wait for the next request
						request, err = readFrame(client)
						writeFrame(client, answer)
					} else {
						writeFrame(client, answer)
						request, err = readFrame(client)
					}
				}
			})
			r := newRigBefore(t, broker, []string{addr}, func(c *Config) { c.GiveUp = time.Minute })
			r.addr = r.Addr().String()
			c, req := r.dial(t), produceValues("a")
			first := c.sendTogether([]string{"a", "b"})
			expect(t, "a", answersOf(c.receive(req, first))[0].code, wire.RequestTimedOut)
			c.send(req)
			expect(t, "b", answersOf(c.receive(req, first+1)), []answerOf{{0, 0, 1}})
			expect(t, "a again", answersOf(c.receive(req, first+2)), []answerOf{{0, 0, 2}})
			expect(t, "log", r.direct(t).values(), "aba")
		})
	}
}
