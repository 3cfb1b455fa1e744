package ids_test

import (
	"bytes"
	"context"
	"net"
	"sync/atomic"
	"testing"
	"time"

	"github.com/IBM/sarama"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/internal/kafka/wire"
	"github.com/oncegate/oncegate/proxy"
	. "github.com/oncegate/oncegate/proxy/test/proxytest"
	"github.com/oncegate/oncegate/test/kit/tap"
	"github.com/oncegate/oncegate/upstream"
)

// spareBroker is a cluster whose first broker leads nothing, and can fail. Kafka goes on listing it.
type spareBroker struct {
	*kfake.Cluster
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
			t.Parallel()
			k := &spareBroker{Cluster: NewBroker(t, kfake.SeedTopics(Partitions, deadTopic))}
			_, _, err := k.AddNode(1, FreePort(t))
			Expect(t, "a second broker", err, nil)
			for partition := range int32(Partitions) {
				Expect(t, "moved", k.MoveTopicPartition(Topic, partition, 1), nil)
				Expect(t, "moved", k.MoveTopicPartition(deadTopic, partition, 1), nil)
			}
			k.tap = ListenBefore(t, k.ListenAddrs()[0], tap.EachRequest(func(x *tap.Exchange) {
				if bytes.Contains(x.Request, []byte("oncegate-dead-letters")) {
					t.Errorf("the producer of dead letters depends on this broker for %s", x.Key.Name())
				}
				if k.hasFailed.Load() {
					fail(x)
				} else {
					x.Pass()
				}
			}))
			test(t, k)
		})
	}
}

// pod starts a proxy with the first brokers as its bootstrap addresses.
func (k *spareBroker) pod(t *testing.T, brokers int, change ...func(*proxy.Config)) *Rig {
	all := k.ListenAddrs()
	up := upstream.Config{Brokers: all[:brokers], Network: func(ctx context.Context, addr string) (net.Conn, error) {
		if addr == all[0] {
			addr = k.tap
		}
		return new(net.Dialer).DialContext(ctx, "tcp", addr)
	}}
	return StartRig(t, up, k.Cluster, append(change, func(c *proxy.Config) {
		up.DialTimeout, up.Log = time.Hour, c.Log // nobody may wait for the broker
		c.Dialer = upstream.NewDialer(up)
		c.Cluster, c.BrokerCount = upstream.NewCluster(up, c.Dialer), 2
	})...)
}

func TestFillingNeedsOnlyTheLeaders(t *testing.T) {
	withEachFailure(t, func(t *testing.T, k *spareBroker) {
		k.hasFailed.Store(true)
		awaitWhole(t, k.pod(t, 2, ByHeader))
	})
}

// The only bootstrap address fails after the start. Each pod then gets a new client, and its first repeat.
func TestARunningPodNeedsNoBootstrapBroker(t *testing.T) {
	withEachFailure(t, func(t *testing.T, k *spareBroker) {
		var pods []*Rig
		for range 2 {
			pods = append(pods, k.pod(t, 1, ByHeader, withDeadLetters, NotFilling))
		}
		k.hasFailed.Store(true)
		for _, r := range pods {
			c := r.DialAs(t, r.Addr().String(), "payments")
			c.Ask(upstream.AboutTopics(10, []string{Topic}))
			for _, ids := range []string{"a", "a b"} {
				Expect(t, ids, c.Produce(ProduceRequest(9, -1, messages(0, "", ids)))[0].Code, 0)
			}
		}
		var letters int64
		for _, p := range k.PartitionInfos(deadTopic) {
			letters += p.HighWatermark
		}
		Expect(t, "dead letters", letters, 2)
	})
}

func TestAnotherBrokerGivesTheProducerID(t *testing.T) {
	t.Parallel()
	for _, code := range []sarama.KError{sarama.ErrNoError, sarama.ErrOffsetsLoadInProgress, sarama.ErrUnknown} {
		InBubble(t, func(t *testing.T, b *Bubble) {
			broker := b.NewBroker()
			r := b.NewRigBefore(broker, broker.ListenAddrs(), ByHeader, func(c *proxy.Config) { c.BrokerCount = 2 })
			_, _, err := broker.AddNode(1, 0)
			Expect(t, "a second broker", err, nil)
			Expect(t, "moved", broker.MoveTopicPartition(Topic, 0, 0), nil)
			time.Sleep(2 * time.Minute) // the proxy learns of it
			broker.ControlKey(int16(kmsg.InitProducerID), func(req kmsg.Request) (kmsg.Response, error, bool) {
				broker.KeepControl()
				resp := req.ResponseKind().(*kmsg.InitProducerIDResponse)
				resp.ErrorCode = int16(code)
				return resp, nil, resp.ErrorCode != wire.None && broker.CurrentNode() == 0
			})
			Expect(t, "code", r.Dial(t).Produce(ProduceRequest(9, -1, messages(0, "", "a")))[0].Code, 0)
		})
	}
}
