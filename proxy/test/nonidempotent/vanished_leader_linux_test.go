package nonidempotent_test

import (
	"context"
	"net"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/internal/kafka/wire"
	. "github.com/oncegate/oncegate/proxy/test/proxytest"
	"github.com/oncegate/oncegate/test/kit/tap"
	"github.com/oncegate/oncegate/test/kit/tier"
)

// The writer is connected to a leader, which then falls silent. Only the kernel can tell a machine that has vanished from a
// broker that throttles.
func TestASilentLeaderGivesAnErrorOnlyIfItHasVanished_Slow(t *testing.T) {
	tier.SkipUnlessNamed(t)
	t.Parallel()
	for name, want := range map[string]int16{"vanished": wire.NotLeaderOrFollower, "throttles": wire.None} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			broker := NewBroker(t, kfake.NumBrokers(2))
			var once sync.Once
			struck := make(chan struct{})
			second := tap.Before(t, broker.ListenAddrs()[1], func(client, server net.Conn) {
				tap.EachRequest(func(x *tap.Exchange) {
					x.Pass()
					if x.Key != kmsg.Produce {
						return
					}
					once.Do(func() {
						if name == "vanished" {
							tap.Vanish(t, client)
							close(struck)
							return
						}
						close(struck)
						time.Sleep(28 * time.Second)
					})
				})(client, server)
			})
			c := movedLeader(t, broker, func(ctx context.Context, addr string) (net.Conn, error) {
				if addr == broker.ListenAddrs()[1] {
					addr = second
				}
				return new(net.Dialer).DialContext(ctx, "tcp", addr)
			})
			Expect(t, "the answers before", codesOf(c.Produce(toTwoPartitions("b"))), []int16{wire.None, wire.None})
			<-struck
			Expect(t, "the answers", codesOf(c.Produce(toTwoPartitions("c"))), []int16{wire.None, want})
		})
	}
}
