package proxy

import (
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/test/fake"
	"github.com/oncegate/oncegate/test/redis"
)

// A client without a producer id has several batches in flight, and repeats a message. Kafka is
// healthy, and takes the requests one by one. So the client gets no error, and keeps its order.
func TestRepeatedKeyDoesNotOvertake(t *testing.T) {
	t.Parallel()
	for name, store := range map[string]func(*Config){"in memory": byHeader, "shared": sharing(t, redis.Start(t))} {
		for _, batches := range [][]string{{"a", "bc", "cd"}, {"a", "bc", "bcd"}} {
			r := newRig(t, store, func(c *Config) { c.GiveUp = time.Minute })
			c, direct, release := r.dial(t), r.direct(t), make(chan struct{})
			var holds atomic.Bool
			r.broker.ControlKey(int16(kmsg.Produce), func(kmsg.Request) (kmsg.Response, error, bool) {
				if !holds.Swap(true) { // only the first request; other connections go on
					fake.Hold(r.broker, release)
				}
				return nil, nil, false
			})
			var all []*kmsg.ProduceRequest
			var sent []int32
			for _, values := range batches {
				b := plain(0, values, recent)
				for _, v := range values {
					b.ids += string(v) + " "
				}
				req := produceRequest(9, 1, b)
				all, sent = append(all, req), append(sent, c.send(req))
				eventually(t, "the broker has the first batch", holds.Load)
				eventually(t, "the second goes by itself", func() bool { return r.Stats().Stamped.Load() >= uint64(min(len(sent), 2)) })
			}
			eventually(t, "the last batch waits, or has overtaken", func() (waits bool) {
				for _, s := range r.probes() {
					waits = waits || s.Pipeline().OwnIDs().Awaits()
				}
				return waits || direct.end(0) > 0
			})
			close(release)
			for i, id := range sent {
				expect(t, name+": answer", answersOf(c.receive(all[i], id))[0].code, 0)
			}
			expect(t, name+": log", r.values(t), "abcd")
		}
	}
}
