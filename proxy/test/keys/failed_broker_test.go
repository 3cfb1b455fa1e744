package keys_test

import (
	"context"
	"net"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"

	"github.com/oncegate/oncegate/proxy"
	. "github.com/oncegate/oncegate/proxy/test/proxytest"
	"github.com/oncegate/oncegate/test/tap"
	"github.com/oncegate/oncegate/upstream"
)

// spareBroker is a cluster whose first broker leads nothing, and can fail. Kafka goes on listing it.
type spareBroker struct {
	*kfake.Cluster
	bubble    *Bubble
	tap       string
	hasFailed atomic.Bool
}

// withEachFailure runs a test for each way in which that broker fails.
func withEachFailure(t *testing.T, test func(*testing.T, *spareBroker)) {
	t.Parallel()
	for name, fail := range map[string]func(*tap.Exchange){
		"control": (*tap.Exchange).Pass,
		"stopped": (*tap.Exchange).Cut,
		"hanging": func(*tap.Exchange) {},
	} {
		t.Run(name, func(t *testing.T) {
			InBubble(t, func(t *testing.T, b *Bubble) {
				k := &spareBroker{Cluster: b.NewBroker(kfake.SeedTopics(Partitions, deadTopic)), bubble: b}
				_, _, err := k.AddNode(1, 0)
				Expect(t, "a second broker", err, nil)
				for partition := range int32(Partitions) {
					Expect(t, "moved", k.MoveTopicPartition(Topic, partition, 1), nil)
					Expect(t, "moved", k.MoveTopicPartition(deadTopic, partition, 1), nil)
				}
				k.tap = b.ListenBefore(k.ListenAddrs()[0], tap.EachRequest(func(x *tap.Exchange) {
					if k.hasFailed.Load() {
						fail(x)
					} else {
						x.Pass()
					}
				}))
				test(t, k)
			})
		})
	}
}

// pod starts a proxy with the first brokers as its bootstrap addresses.
func (k *spareBroker) pod(brokers int, change ...func(*proxy.Config)) *Rig {
	all := k.ListenAddrs()
	up := upstream.Config{Brokers: all[:brokers], Network: func(_ context.Context, addr string) (net.Conn, error) {
		if addr == all[0] {
			addr = k.tap
		}
		return k.bubble.Dial(addr)
	}}
	inBubble := func(c *proxy.Config) { c.Network, c.BrokerCount = k.bubble.Listen, 2 }
	return StartRig(k.bubble.T, up, k.Cluster, append(change, inBubble)...)
}

// expectSoon fails if f takes as long as one of the proxy's time limits, on the bubble's clock.
func expectSoon(t *testing.T, f func()) {
	t.Helper()
	began := time.Now()
	f()
	if took := time.Since(began); took > 3*time.Second {
		t.Errorf("it took %v", took)
	}
}

func TestFillingNeedsOnlyTheLeaders(t *testing.T) {
	withEachFailure(t, func(t *testing.T, k *spareBroker) {
		k.hasFailed.Store(true)
		expectSoon(t, func() { awaitWhole(t, k.pod(2, ByHeader, filling)) })
	})
}
