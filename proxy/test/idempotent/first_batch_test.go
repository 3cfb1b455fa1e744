package idempotent_test

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"

	"github.com/oncegate/oncegate/proxy"
	. "github.com/oncegate/oncegate/proxy/test/proxytest"
	"github.com/oncegate/oncegate/test/kit/fake"
)

// A producer's first batch is answered later than UPSTREAM_GIVE_UP, but before Oncegate has closed
// the connection. An error for the second batch would make the others a gap.
func TestFirstBatchIsAnsweredLate(t *testing.T) {
	t.Parallel()
	InBubble(t, func(t *testing.T, b *Bubble) {
		r := b.NewRig(func(c *proxy.Config) { c.GiveUp = 50 * time.Millisecond })
		release := make(chan struct{})
		held := r.HoldProduce(release)
		go func() {
			<-held
			time.Sleep(100 * time.Millisecond)
			close(release)
		}()
		Expect(t, "codes", r.Dial(t).Pipeline(0), []int16{0, 0, 0, 0, 0})
	})
}

// Oncegate does not know a producer, as after a restart, and the producer writes to a former leader.
// The batches are held back with the error that makes the client look for the new leader.
func TestUnknownProducerAtAFormerLeader(t *testing.T) {
	t.Parallel()
	broker := fake.Start(t, kfake.NumBrokers(2), kfake.SeedTopics(1, Topic))
	Expect(t, "leader", broker.MoveTopicPartition(Topic, 0, 0), nil)
	r := NewRigBefore(t, broker, broker.ListenAddrs(), func(c *proxy.Config) { c.BrokerCount = 2 })
	Expect(t, "before", r.Direct(t).Pipeline(0), []int16{0, 0, 0, 0, 0})
	Expect(t, "new leader", broker.MoveTopicPartition(Topic, 0, 1), nil)
	Expect(t, "directly", r.Direct(t).Pipeline(5), []int16{6, 6, 6, 6, 6})
	Expect(t, "through Oncegate", r.Dial(t).Pipeline(5), []int16{6, 6, 6, 6, 6})
}
