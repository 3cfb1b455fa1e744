package proxy

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"

	"github.com/oncegate/oncegate/test/fake"
)

// pipeline sends five batches of one producer at once, and returns their error codes.
func (c *testClient) pipeline(first int32) (codes []int16) {
	var ids []int32
	for i := range int32(5) {
		ids = append(ids, c.send(produceRequest(9, -1, testBatch{pid: 7, first: first + i, count: 1})))
	}
	for _, id := range ids {
		codes = append(codes, answersOf(c.receive(produceRequest(9, -1), id))[0].code)
	}
	return codes
}

// A producer's first batch is answered later than UPSTREAM_GIVE_UP, but before Oncegate has closed
// the connection. An error for the second batch would make the others a gap.
func TestFirstBatchIsAnsweredLate(t *testing.T) {
	t.Parallel()
	inBubble(t, func(t *testing.T, b *bubble) {
		r := b.newRig(func(c *Config) { c.GiveUp = 50 * time.Millisecond })
		release := make(chan struct{})
		held := r.holdProduce(release)
		go func() {
			<-held
			time.Sleep(100 * time.Millisecond)
			close(release)
		}()
		expect(t, "codes", r.dial(t).pipeline(0), []int16{0, 0, 0, 0, 0})
	})
}

// Oncegate does not know a producer, as after a restart, and the producer writes to a former leader.
// The batches are held back with the error that makes the client look for the new leader.
func TestUnknownProducerAtAFormerLeader(t *testing.T) {
	t.Parallel()
	broker := fake.Start(t, kfake.NumBrokers(2), kfake.SeedTopics(1, testTopic))
	expect(t, "leader", broker.MoveTopicPartition(testTopic, 0, 0), nil)
	r := newRigBefore(t, broker, broker.ListenAddrs(), func(c *Config) { c.BrokerCount = 2 })
	expect(t, "before", r.direct(t).pipeline(0), []int16{0, 0, 0, 0, 0})
	expect(t, "new leader", broker.MoveTopicPartition(testTopic, 0, 1), nil)
	expect(t, "directly", r.direct(t).pipeline(5), []int16{6, 6, 6, 6, 6})
	expect(t, "through Oncegate", r.dial(t).pipeline(5), []int16{6, 6, 6, 6, 6})
}
