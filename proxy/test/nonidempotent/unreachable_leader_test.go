package nonidempotent_test

import (
	"context"
	"net"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/internal/kafka/wire"
	"github.com/oncegate/oncegate/proxy"
	. "github.com/oncegate/oncegate/proxy/test/proxytest"
	"github.com/oncegate/oncegate/test/kit/tap"
	"github.com/oncegate/oncegate/upstream"
)

// movedLeader returns a client of broker 0 that has written to two partitions. The second has moved to broker 1 since.
func movedLeader(t *testing.T, broker *kfake.Cluster, network func(context.Context, string) (net.Conn, error), change ...func(*proxy.Config)) *Client {
	for partition := range int32(2) {
		Expect(t, "broker 0 leads", broker.MoveTopicPartition(Topic, partition, 0), nil)
	}
	change = append(change, func(c *proxy.Config) { c.BrokerCount, c.GiveUp = 2, 25*time.Second })
	c := StartRig(t, upstream.Config{Brokers: broker.ListenAddrs()[:1], Network: network}, broker, change...).Dial(t)
	Expect(t, "the first answers", codesOf(c.Produce(toTwoPartitions("a"))), []int16{wire.None, wire.None})
	Expect(t, "broker 1 leads", broker.MoveTopicPartition(Topic, 1, 1), nil)
	return c
}

func toTwoPartitions(value string) *kmsg.ProduceRequest {
	return ProduceRequest(9, 1, Plain(0, value, Recent), Plain(1, value, Recent))
}

func codesOf(answers []Answer) (codes []int16) {
	for _, a := range answers {
		codes = append(codes, a.Code)
	}
	return codes
}

// The client must learn that its partition has another leader. Otherwise it comes back, and its other partition waits again.
func TestAnUnreachableLeaderGivesAnErrorBeforeOncegateGivesUp(t *testing.T) {
	t.Parallel()
	for name, fail := range map[string]func(context.Context) error{
		"refused": func(context.Context) error { return syscall.ECONNREFUSED },
		"dropped": func(ctx context.Context) error { <-ctx.Done(); return ctx.Err() },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			InBubble(t, func(t *testing.T, b *Bubble) {
				broker := b.NewBroker(kfake.NumBrokers(2))
				c := movedLeader(t, broker, func(ctx context.Context, addr string) (net.Conn, error) {
					if addr == broker.ListenAddrs()[1] {
						return nil, fail(ctx)
					}
					return b.Dial(addr)
				}, func(c *proxy.Config) { c.Network = b.Listen })
				time.Sleep(time.Millisecond) // the clock still shows 0, which a writer takes for "never"
				began := time.Now()
				Expect(t, "the answers", codesOf(c.Produce(toTwoPartitions("b"))), []int16{wire.None, wire.NotLeaderOrFollower})
				if took := time.Since(began); took < 22*time.Second || took > 24*time.Second {
					t.Errorf("they came after %v", took)
				}
			})
		})
	}
}

func TestADeadOrSlowLeaderGivesNoError(t *testing.T) {
	t.Parallel()
	for _, isDead := range []bool{true, false} {
		InBubble(t, func(t *testing.T, b *Bubble) {
			broker := b.NewBroker(kfake.NumBrokers(2))
			var waits atomic.Int32
			slow := b.ListenBefore(broker.ListenAddrs()[1], tap.EachRequest(func(x *tap.Exchange) {
				if x.Key == kmsg.Produce {
					waits.Add(1)
					time.Sleep(35 * time.Second)
				}
				x.Pass()
			}))
			c := movedLeader(t, broker, func(_ context.Context, addr string) (net.Conn, error) {
				switch {
				case addr != broker.ListenAddrs()[1]:
					return b.Dial(addr)
				case isDead:
					waits.Add(1)
					return nil, syscall.ECONNREFUSED
				}
				return b.Dial(slow)
			}, func(c *proxy.Config) { c.Network = b.Listen })
			if isDead { // ZooKeeper can need that long
				time.AfterFunc(22*time.Second, func() { broker.MoveTopicPartition(Topic, 1, 0) })
			}
			Expect(t, "the answers", codesOf(c.Produce(toTwoPartitions("b"))), []int16{wire.None, wire.None})
			Expect(t, "the fault has struck", waits.Load() > 0, true)
		})
	}
}
