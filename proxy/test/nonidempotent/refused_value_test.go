package nonidempotent_test

import (
	"sync/atomic"
	"testing"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	. "github.com/oncegate/oncegate/proxy/internal/proxytest"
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
			broker := fake.Start(t, kfake.SeedTopics(1, Topic))
			var produces atomic.Int32
			addr := ListenBefore(t, broker.ListenAddrs()[0], tap.EachRequest(func(x *tap.Exchange) {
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
			r := NewRigBefore(t, broker, []string{addr})
			r.BrokerAddr = r.Addr().String()
			write := func(value string) *kmsg.ProduceRequest {
				b := Plain(0, value, 7)
				b.Keyed = c.keyed
				return ProduceRequest(9, 1, b)
			}
			client := r.Dial(t)
			first := client.Send(write("a"))
			client.Send(write("b"))
			Expect(t, "first", AnswersOf(client.Receive(write("a"), first)), []Answer{{0, 0, 1}})
			if _, err := ReadFrame(client.Conn); err != nil {
				Expect(t, "retry", r.Dial(t).Produce(write("b")), []Answer{{0, 0, 2}})
			}
			Expect(t, "log", r.Direct(t).Values(), c.log)
		})
	}
}
