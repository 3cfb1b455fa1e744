package ids_test

import (
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/proxy"
	. "github.com/oncegate/oncegate/proxy/test/proxytest"
	"github.com/oncegate/oncegate/test/kit/fake"
	"github.com/oncegate/oncegate/test/kit/redis"
)

// A client without a producer id has several batches in flight, and repeats a message. Kafka is
// healthy, and takes the requests one by one. So the client gets no error, and keeps its order.
func TestRepeatedIDDoesNotOvertake(t *testing.T) {
	t.Parallel()
	for name, store := range map[string]func(*proxy.Config){"in memory": ByHeader, "shared": Sharing(t, redis.Start(t))} {
		for _, batches := range [][]string{{"a", "bc", "cd"}, {"a", "bc", "bcd"}} {
			r := NewRig(t, store, func(c *proxy.Config) { c.GiveUp = time.Minute })
			c, release := r.Dial(t), make(chan struct{})
			var holds atomic.Bool
			r.Broker.ControlKey(int16(kmsg.Produce), func(kmsg.Request) (kmsg.Response, error, bool) {
				if !holds.Swap(true) { // only the first request; other connections go on
					fake.Hold(r.Broker, release)
				}
				return nil, nil, false
			})
			var all []*kmsg.ProduceRequest
			var sent []int32
			for _, values := range batches {
				b := Plain(0, values, Recent)
				for _, v := range values {
					b.IDs += string(v) + " "
				}
				req := ProduceRequest(9, 1, b)
				all, sent = append(all, req), append(sent, c.Send(req))
				Eventually(t, "the broker has the first batch", holds.Load)
			}
			Eventually(t, "all have arrived", func() bool { return r.Unanswered() > 2 })
			close(release)
			for i, id := range sent {
				Expect(t, name+": answer", AnswersOf(c.Receive(all[i], id))[0].Code, 0)
			}
			Expect(t, name+": log", r.Values(t), "abcd")
		}
	}
}
