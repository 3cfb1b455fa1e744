package proxy

import (
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/test/fake"
)

// refusePartition0 makes the broker call all batches for partition 0 out of order. The broker
// says that newest is the last sequence that it knows of their producers.
func (r *rig) refusePartition0(newest int32) {
	r.broker.ControlKey(int16(kmsg.Produce), func(req kmsg.Request) (kmsg.Response, error, bool) {
		r.broker.KeepControl()
		return refusal(req, 45), nil, req.(*kmsg.ProduceRequest).Topics[0].Partitions[0].Partition == 0
	})
	r.listProducers(newest)
}

// listProducers makes the broker say that it knows producers 0 to 9, up to this sequence.
func (r *rig) listProducers(newest int32) {
	r.broker.ControlKey(int16(kmsg.DescribeProducers), func(req kmsg.Request) (kmsg.Response, error, bool) {
		r.broker.KeepControl()
		resp := req.ResponseKind().(*kmsg.DescribeProducersResponse)
		topic, part := kmsg.NewDescribeProducersResponseTopic(), kmsg.NewDescribeProducersResponseTopicPartition()
		for pid := range int64(10) {
			one := kmsg.NewDescribeProducersResponseTopicPartitionActiveProducer()
			one.ProducerID, one.LastSequence = pid, newest
			part.ActiveProducers = append(part.ActiveProducers, one)
		}
		topic.Topic = testTopic
		topic.Partitions = append(topic.Partitions, part)
		resp.Topics = append(resp.Topics, topic)
		return resp, nil, true
	})
}

// The new leader lacks some batches. The client sends five more, and the broker calls them out
// of order. The client must learn that at once, so that it can start again. Answers for other
// partitions must not wait.
func TestGapIsAnsweredAtOnce(t *testing.T) {
	t.Parallel()
	inBubble(t, func(t *testing.T, b *bubble) {
		r := b.newRig()
		c, now := r.dial(t), time.Now().UnixMilli()
		const pid = 7
		for i := range int32(3) {
			c.produce(produceRequest(9, -1, testBatch{pid: pid, first: i, count: 1, timestamp: now}))
		}
		r.refusePartition0(0)
		begun := time.Now()
		var ids []int32
		for i := range int32(5) {
			ids = append(ids, c.send(produceRequest(9, -1, testBatch{pid: pid, first: 3 + i, count: 1, timestamp: now})))
		}
		other := c.send(produceRequest(9, -1, testBatch{partition: 1, pid: pid, count: 1, timestamp: now}))
		for _, id := range ids {
			expect(t, "answer", answersOf(c.receive(produceRequest(9, -1), id)), []answerOf{{0, 45, -1}})
		}
		expect(t, "another partition", answersOf(c.receive(produceRequest(9, -1), other)), []answerOf{{1, 0, 0}})
		if took := time.Since(begun); took > time.Second {
			t.Errorf("the answers took %v", took)
		}
	})
}

// Reading the log takes longer than a client waits for an answer. The client must get the
// broker's answer in time.
func TestBatchIsNotSearchedForEver(t *testing.T) {
	t.Parallel()
	inBubble(t, func(t *testing.T, b *bubble) {
		r := b.newRig(func(c *Config) { c.GiveUp = 500 * time.Millisecond })
		c, now := r.dial(t), time.Now().UnixMilli()
		const pid = 7
		c.produce(produceRequest(9, -1, testBatch{pid: pid, count: 1, timestamp: now}))
		r.refusePartition0(9)
		r.broker.ControlKey(int16(kmsg.Fetch), func(kmsg.Request) (kmsg.Response, error, bool) {
			r.broker.KeepControl()
			r.broker.SleepControl(func() { time.Sleep(time.Second) })
			return nil, nil, false
		})
		begun := time.Now()
		expect(t, "answer", c.produce(produceRequest(9, -1, testBatch{pid: pid, first: 1, count: 1, timestamp: now})), []answerOf{{0, 45, -1}})
		if took := time.Since(begun); took > 3*time.Second {
			t.Errorf("the answers took %v", took)
		}
		time.Sleep(time.Second) // the broker's last sleep has to end within the bubble
	})
}

// A client uses the sequence of a stored message for another message. A broker that has
// restarted calls that out of order. The second message is not stored, so its client must get
// no success.
func TestOtherMessageWithASequenceThatTheBrokerForgot(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	c, now := r.dial(t), time.Now().UnixMilli()
	const pid = 7
	for i := range int32(2) {
		c.produce(produceRequest(9, -1, testBatch{pid: pid, first: i, values: "a", timestamp: now}))
	}
	c.conn.Close()
	eventually(t, "nobody is connected", func() bool { return r.Stats().Connections.Load() == 0 })
	r.refusePartition0(1)
	c = r.dial(t)
	expect(t, "another message", c.produce(produceRequest(9, -1, testBatch{pid: pid, values: "b", timestamp: now})), []answerOf{{0, 45, -1}})
	expect(t, "the same", c.produce(produceRequest(9, -1, testBatch{pid: pid, values: "a", timestamp: now})), []answerOf{{0, 0, 0}})
}

// A client writes to many topics in one request. Oncegate must ask for all of them at once.
// One question after the other could take longer than a client waits, if the brokers are far
// away.
func TestManyTopicsAreOneQuestion(t *testing.T) {
	t.Parallel()
	var names []string
	for i := range 50 {
		names = append(names, fmt.Sprint("topic-", i))
	}
	broker := fake.Start(t, kfake.SeedTopics(1, names...))
	r := newRigBefore(t, broker, broker.ListenAddrs())
	var asked atomic.Int32
	broker.ControlKey(int16(kmsg.Metadata), func(kmsg.Request) (kmsg.Response, error, bool) {
		broker.KeepControl()
		asked.Add(1)
		return nil, nil, false
	})
	for range 2 {
		c := r.dial(t)
		req := produceRequest(9, -1, testBatch{pid: c.producerID(), count: 1})
		one := req.Topics[0]
		req.Topics = nil
		for _, name := range names {
			one.Topic = name
			req.Topics = append(req.Topics, one)
		}
		asked.Store(0)
		expect(t, "answers", len(c.produce(req)), len(names))
		if n := asked.Load(); n > 3 {
			t.Errorf("%d questions", n)
		}
	}
}
