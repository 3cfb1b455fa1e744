package nonidempotent_test

import (
	"fmt"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/internal/socket/faults"
	. "github.com/oncegate/oncegate/proxy/test/proxytest"
)

// Kafka starts again with an empty log, or with one that lacks the last records. A connection
// has not noticed it. What the new log lacks must be stored, as by Kafka itself.
func TestAnotherLogBehindAConnectionThatHangs(t *testing.T) {
	t.Parallel()
	for _, hangs := range []string{"nobody", "a consumer that reads nothing", "a connection without an end"} {
		t.Run(hangs, func(t *testing.T) {
			port := FreePort(t)
			broker := ClusterAt(t, port, "same")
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
			r := NewRigBefore(t, broker, addrs)
			left := int64(0)
			switch hangs {
			case "a consumer that reads nothing":
				req, c := r.AnswerFetches(100<<10), r.Dial(t)
				for range 200 {
					c.Send(req)
				}
				Eventually(t, "its answers are being written", func() bool {
					return r.Sum(func(s *Session) int { return int(s.Written.Load()) }) > 3<<20
				})
				left = 1
			case "a connection without an end":
				r.Dial(t).Ask(kmsg.NewPtrApiVersionsRequest())
				left = 1
			}
			req := ProduceRequest(9, -1, Batch{PID: 0, Count: 1})
			c := r.Dial(t)
			Expect(t, "former log", c.Produce(req), []Answer{{0, 0, 0}})
			c.Conn.Close()
			Eventually(t, "its session ends", func() bool { return r.Stats().Connections.Load() == left })
			if hangs == "a connection without an end" {
				hop.Break(faults.HalfOpen)
			}
			ReplaceCluster(t, broker, port, "same")
			c = r.Dial(t)
			Expect(t, "new log", c.Produce(req), []Answer{{0, 0, 0}})
			Expect(t, "log end", c.End(0), 1)
		})
	}
}
