package proxy

import (
	"fmt"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/internal/faults"
)

// Kafka starts again with an empty log, or with one that lacks the last records. A connection
// has not noticed it. What the new log lacks must be stored, as by Kafka itself.
func TestAnotherLogBehindAConnectionThatHangs(t *testing.T) {
	t.Parallel()
	for _, hangs := range []string{"nobody", "a consumer that reads nothing", "a connection without an end"} {
		t.Run(hangs, func(t *testing.T) {
			port := freePort(t)
			broker := clusterAt(t, port, "same")
			hop, err := faults.Listen("127.0.0.1:0", fmt.Sprintf("127.0.0.1:%d", port), new(faults.Plan))
			if err != nil {
				t.Fatal(err)
			}
			t.Cleanup(hop.Close)
			hop.Advertise = true
			addrs := []string{hop.Addr()}
			if hangs != "a connection without an end" {
				addrs = broker.ListenAddrs()
			}
			r := newRigBefore(t, broker, addrs)
			left := int64(0)
			switch hangs {
			case "a consumer that reads nothing":
				req, c := r.answerFetches(100<<10), r.dial(t)
				for range 200 {
					c.send(req)
				}
				eventually(t, "its answers are being written", func() bool {
					return r.sum(func(s *session) int { return int(s.Written.Load()) }) > 3<<20
				})
				left = 1
			case "a connection without an end":
				r.dial(t).ask(kmsg.NewPtrApiVersionsRequest())
				left = 1
			}
			req := produceRequest(9, -1, testBatch{pid: 0, count: 1})
			c := r.dial(t)
			expect(t, "former log", c.produce(req), []answerOf{{0, 0, 0}})
			c.conn.Close()
			eventually(t, "its session ends", func() bool { return r.Stats().Connections.Load() == left })
			if hangs == "a connection without an end" {
				hop.Break(faults.HalfOpen)
			}
			broker.Close()
			clusterAt(t, port, "same")
			c = r.dial(t)
			expect(t, "new log", c.produce(req), []answerOf{{0, 0, 0}})
			expect(t, "log end", c.end(0), 1)
		})
	}
}
