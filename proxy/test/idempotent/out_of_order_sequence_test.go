package idempotent_test

import (
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/proxy"
	. "github.com/oncegate/oncegate/proxy/test/proxytest"
	"github.com/oncegate/oncegate/test/kit/fake"
)

// refusePartition0 makes the broker call all batches for partition 0 out of order. The broker
// says that newest is the last sequence that it knows of their producers.
func refusePartition0(r *Rig, newest int32) {
	r.Broker.ControlKey(int16(kmsg.Produce), func(req kmsg.Request) (kmsg.Response, error, bool) {
		r.Broker.KeepControl()
		return Refusal(req, 45), nil, req.(*kmsg.ProduceRequest).Topics[0].Partitions[0].Partition == 0
	})
	listProducers(r, newest)
}

// listProducers makes the broker say that it knows producers 0 to 9, up to this sequence.
func listProducers(r *Rig, newest int32) {
	r.Broker.ControlKey(int16(kmsg.DescribeProducers), func(req kmsg.Request) (kmsg.Response, error, bool) {
		r.Broker.KeepControl()
		resp := req.ResponseKind().(*kmsg.DescribeProducersResponse)
		topic, part := kmsg.NewDescribeProducersResponseTopic(), kmsg.NewDescribeProducersResponseTopicPartition()
		for pid := range int64(10) {
			one := kmsg.NewDescribeProducersResponseTopicPartitionActiveProducer()
			one.ProducerID, one.LastSequence = pid, newest
			part.ActiveProducers = append(part.ActiveProducers, one)
		}
		topic.Topic = Topic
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
	InBubble(t, func(t *testing.T, b *Bubble) {
		r := b.NewRig()
		c, now := r.Dial(t), time.Now().UnixMilli()
		const pid = 7
		for i := range int32(3) {
			c.Produce(ProduceRequest(9, -1, Batch{PID: pid, First: i, Count: 1, Timestamp: now}))
		}
		refusePartition0(r, 0)
		begun := time.Now()
		var ids []int32
		for i := range int32(5) {
			ids = append(ids, c.Send(ProduceRequest(9, -1, Batch{PID: pid, First: 3 + i, Count: 1, Timestamp: now})))
		}
		other := c.Send(ProduceRequest(9, -1, Batch{Partition: 1, PID: pid, Count: 1, Timestamp: now}))
		for _, id := range ids {
			Expect(t, "answer", AnswersOf(c.Receive(ProduceRequest(9, -1), id)), []Answer{{0, 45, -1}})
		}
		Expect(t, "another partition", AnswersOf(c.Receive(ProduceRequest(9, -1), other)), []Answer{{1, 0, 0}})
		if took := time.Since(begun); took > time.Second {
			t.Errorf("the answers took %v", took)
		}
	})
}

// Reading the log takes longer than a client waits for an answer. The client must learn in
// time that it has to send again.
func TestBatchIsNotSearchedForEver(t *testing.T) {
	t.Parallel()
	InBubble(t, func(t *testing.T, b *Bubble) {
		r := b.NewRig(func(c *proxy.Config) { c.GiveUp = 500 * time.Millisecond })
		c, now := r.Dial(t), time.Now().UnixMilli()
		const pid = 7
		c.Produce(ProduceRequest(9, -1, Batch{PID: pid, Count: 1, Timestamp: now}))
		refusePartition0(r, 9)
		r.Broker.ControlKey(int16(kmsg.Fetch), func(kmsg.Request) (kmsg.Response, error, bool) {
			r.Broker.KeepControl()
			r.Broker.SleepControl(func() { time.Sleep(time.Second) })
			return nil, nil, false
		})
		begun := time.Now()
		c.Send(ProduceRequest(9, -1, Batch{PID: pid, First: 1, Count: 1, Timestamp: now}))
		c.MustBeClosed()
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
	r := NewRig(t)
	c, now := r.Dial(t), time.Now().UnixMilli()
	const pid = 7
	for i := range int32(2) {
		c.Produce(ProduceRequest(9, -1, Batch{PID: pid, First: i, Values: "a", Timestamp: now}))
	}
	c.Conn.Close()
	Eventually(t, "nobody is connected", func() bool { return r.Stats().Connections.Load() == 0 })
	refusePartition0(r, 1)
	c = r.Dial(t)
	Expect(t, "another message", c.Produce(ProduceRequest(9, -1, Batch{PID: pid, Values: "b", Timestamp: now})), []Answer{{0, 45, -1}})
	Expect(t, "the same", c.Produce(ProduceRequest(9, -1, Batch{PID: pid, Values: "a", Timestamp: now})), []Answer{{0, 0, 0}})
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
	r := NewRigBefore(t, broker, broker.ListenAddrs())
	var asked atomic.Int32
	broker.ControlKey(int16(kmsg.Metadata), func(kmsg.Request) (kmsg.Response, error, bool) {
		broker.KeepControl()
		asked.Add(1)
		return nil, nil, false
	})
	for range 2 {
		c := r.Dial(t)
		req := ProduceRequest(9, -1, Batch{PID: c.ProducerID(), Count: 1})
		one := req.Topics[0]
		req.Topics = nil
		for _, name := range names {
			one.Topic = name
			req.Topics = append(req.Topics, one)
		}
		asked.Store(0)
		Expect(t, "answers", len(c.Produce(req)), len(names))
		if n := asked.Load(); n > 3 {
			t.Errorf("%d questions", n)
		}
	}
}
