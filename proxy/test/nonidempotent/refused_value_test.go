package proxy

import (
	"sync/atomic"
	"testing"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/test/fake"
	"github.com/oncegate/oncegate/test/tap"
)

// Two batches are in flight. The broker refuses the first and stores the second, and both answers
// get lost. Oncegate sends both again, so the first lands behind the second. If they hold values of
// one key, the log must still end with the second.
func TestFirstValueIsRefusedUnheard(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		keyed bool
		log   string
	}{"one key": {true, "bab"}, "no keys": {false, "ba"}} {
		t.Run(name, func(t *testing.T) {
			broker := fake.Start(t, kfake.SeedTopics(1, testTopic))
			var produces atomic.Int32
			addr := listenBefore(t, broker.ListenAddrs()[0], tap.EachRequest(func(x *tap.Exchange) {
				if x.Key != kmsg.Produce {
					x.Pass()
					return
				}
				switch produces.Add(1) {
				case 1:
				case 2:
					x.Forward()
					x.Cut()
				default:
					x.Pass()
				}
			}))
			r := newRigBefore(t, broker, []string{addr})
			r.addr = r.Addr().String()
			write := func(value string) *kmsg.ProduceRequest {
				b := plain(0, value, 7)
				b.keyed = c.keyed
				return produceRequest(9, 1, b)
			}
			client := r.dial(t)
			first := client.send(write("a"))
			client.send(write("b"))
			expect(t, "first", answersOf(client.receive(write("a"), first)), []answerOf{{0, 0, 1}})
			if _, err := readFrame(client.conn); err != nil {
				expect(t, "retry", r.dial(t).produce(write("b")), []answerOf{{0, 0, 2}})
			}
			expect(t, "log", r.direct(t).values(), c.log)
		})
	}
}
