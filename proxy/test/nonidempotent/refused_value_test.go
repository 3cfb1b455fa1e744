package nonidempotent_test

import (
	"sync/atomic"
	"testing"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	. "github.com/oncegate/oncegate/proxy/test/proxytest"
	"github.com/oncegate/oncegate/test/kit/fake"
	"github.com/oncegate/oncegate/test/kit/tap"
)

// Two batches are in flight. The first never reaches the broker, the second does, and the connection breaks. The
// second must not overtake the first.
func TestFirstValueIsRefusedWithAcks0(t *testing.T) {
	t.Parallel()
	for name, keyed := range map[string]bool{"one key": true, "no keys": false} {
		t.Run(name, func(t *testing.T) {
			broker := fake.Start(t, kfake.SeedTopics(1, Topic))
			var produces atomic.Int32
			addr := ListenBefore(t, broker.ListenAddrs()[0], tap.EachRequest(func(x *tap.Exchange) {
				if x.Key != kmsg.Produce {
					x.Pass()
					return
				}
				switch produces.Add(1) {
				case 2:
				case 3:
					x.Forward()
					x.Cut()
				default:
					x.Pass()
				}
			}))
			r := NewRigBefore(t, broker, []string{addr})
			r.BrokerAddr = r.Addr().String()
			write := func(value string) *kmsg.ProduceRequest {
				b := Plain(0, value, Recent)
				b.Keyed = keyed
				return ProduceRequest(9, 1, b)
			}
			client := r.Dial(t)
			r.KeepSending()
			client.WarmUp()
			first := client.Send(write("a"))
			client.Send(write("b"))
			Expect(t, "first", AnswersOf(client.Receive(write("a"), first)), []Answer{{0, 0, 1}})
			Expect(t, "second", AnswersOf(client.Receive(write("b"), first+1)), []Answer{{0, 0, 2}})
			Expect(t, "log", r.Direct(t).Values(), "wab")
		})
	}
}
