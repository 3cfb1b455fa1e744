package idempotent_test

import (
	"cmp"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/internal/kafka/wire"
	"github.com/oncegate/oncegate/proxy"
	. "github.com/oncegate/oncegate/proxy/test/proxytest"
	"github.com/oncegate/oncegate/test/kit/fake"
	"github.com/oncegate/oncegate/test/kit/wait"
)

// A producer's second batch comes first, and the broker doesn't know the producer. The batch must
// come again, behind the first one, whatever version the client speaks, and even if the broker
// can't tell at the moment.
func TestSecondBatchComesFirst(t *testing.T) {
	t.Parallel()
	const notLeader = 6
	for name, c := range map[string]struct{ version, answer int16 }{
		"topic by name":         {9, 0},
		"topic by id":           {13, 0},
		"the broker can't tell": {9, notLeader},
	} {
		t.Run(name, func(t *testing.T) {
			r := NewRig(t)
			r.Direct(t).Produce(ProduceRequest(9, -1, Batch{PID: 99, Count: 1})) // else kfake accepts only sequence 0
			if c.answer != 0 {
				r.Broker.ControlKey(int16(kmsg.DescribeProducers), func(req kmsg.Request) (kmsg.Response, error, bool) {
					resp := req.ResponseKind().(*kmsg.DescribeProducersResponse)
					resp.Topics = []kmsg.DescribeProducersResponseTopic{{Topic: Topic, Partitions: []kmsg.DescribeProducersResponseTopicPartition{{ErrorCode: c.answer}}}}
					return resp, nil, true
				})
			}
			client := r.Dial(t)
			send := func(first int32) int16 {
				return client.Produce(r.ByID(ProduceRequest(c.version, -1, Batch{PID: 7, First: first, Count: 1})))[0].Code
			}
			Expect(t, "the second batch", send(1), cmp.Or(c.answer, wire.RequestTimedOut))
			Expect(t, "the first batch", send(0), 0)
			Expect(t, "the second batch again", send(1), 0)
		})
	}
}

// One partition of a request has moved away, so the broker can't tell anything about it. The
// batches of the other partition are stored all the same, in their order.
func TestOnePartitionCannotBeVerified(t *testing.T) {
	t.Parallel()
	for name, before := range map[string]func(*Rig, *testing.T) *Client{"unknown producer": (*Rig).Direct, "known producer": (*Rig).Dial} {
		t.Run(name, func(t *testing.T) {
			broker := fake.Start(t, kfake.NumBrokers(2), kfake.SeedTopics(2, Topic))
			move := func(partition, to int32) { Expect(t, "move", broker.MoveTopicPartition(Topic, partition, to), nil) }
			batch := func(partition, first int32) Batch {
				return Batch{Partition: partition, PID: 7, First: first, Count: 1}
			}
			move(0, 0)
			move(1, 0)
			r := NewRigBefore(t, broker, broker.ListenAddrs(), func(c *proxy.Config) { c.BrokerCount = 2 })
			c := before(r, t)
			c.Produce(ProduceRequest(9, -1, batch(0, 0), batch(1, 0)))
			c.Produce(ProduceRequest(9, -1, batch(0, 1)))
			c.Conn.Close()
			Eventually(t, "nobody is connected", func() bool { return r.Stats().Connections.Load() == 0 })
			move(0, 1)
			broker.ControlKey(int16(kmsg.DescribeProducers), func(req kmsg.Request) (kmsg.Response, error, bool) {
				broker.KeepControl() // kfake itself would not list the producer
				resp := req.ResponseKind().(*kmsg.DescribeProducersResponse)
				resp.Topics = []kmsg.DescribeProducersResponseTopic{{Topic: Topic, Partitions: []kmsg.DescribeProducersResponseTopicPartition{
					{ErrorCode: wire.NotLeaderOrFollower},
					{Partition: 1, ActiveProducers: []kmsg.DescribeProducersResponseTopicPartitionActiveProducer{{ProducerID: 7}}},
				}}}
				return resp, nil, true
			})
			c = r.Dial(t)
			for i := range int32(2) { // the first one is a retry for partition 0
				got := c.Produce(ProduceRequest(9, -1, batch(0, i+1), batch(1, i+1)))
				Expect(t, "the client may try again", kerr.IsRetriable(kerr.ErrorForCode(got[0].Code)), true)
				Expect(t, "the other partition", got[1], Answer{1, 0, int64(i + 1)})
			}
			move(0, 0)
			for i := range int32(2) {
				got := c.Produce(ProduceRequest(9, -1, batch(0, i+1), batch(1, i+3)))
				Expect(t, "it is back", got, []Answer{{0, 0, int64(i + 1)}, {1, 0, int64(i + 3)}})
			}
		})
	}
}

// Oncegate was restarted while a producer writes to many partitions. It asks about all of them
// together.
func TestManyProducersAreOneQuestion(t *testing.T) {
	t.Parallel()
	const partitions = 200
	broker := fake.Start(t, kfake.SeedTopics(partitions, Topic))
	r := NewRigBefore(t, broker, broker.ListenAddrs())
	var questions atomic.Int32
	broker.ControlKey(int16(kmsg.DescribeProducers), func(kmsg.Request) (kmsg.Response, error, bool) {
		broker.KeepControl()
		questions.Add(1)
		return nil, nil, false
	})
	var batches []Batch
	for i := range int32(partitions) {
		batches = append(batches, Batch{Partition: i, PID: 7, First: 1, Count: 1})
	}
	Expect(t, "answers", len(r.Dial(t).Produce(ProduceRequest(9, -1, batches...))), partitions)
	Expect(t, "questions", questions.Load(), 2) // the first one shows how long the answers are
}

// A client sends a message, hangs up, and sends it again. It names the topic by its id, which
// Oncegate has never seen: the client asked for it before Oncegate was started.
func TestRetryByTopicID(t *testing.T) {
	t.Parallel()
	for _, version := range []int16{9, 13} {
		t.Run(fmt.Sprint("v", version), func(t *testing.T) {
			r := NewRig(t)
			req := r.ByID(ProduceRequest(version, 1, Plain(0, "ab", 7)))
			release := make(chan struct{})
			c, held := r.Dial(t), r.HoldProduce(release)
			c.Send(req)
			<-held
			c.Conn.Close()
			Eventually(t, "its client may send it again", func() bool { return r.OpenCopies() == 1 })
			close(release)
			Eventually(t, "the session has ended", func() bool { return r.Sum(func(*Session) int { return 1 }) == 0 })
			Expect(t, "retry", r.Dial(t).Produce(req), []Answer{{0, 0, 0}})
			Expect(t, "log end", r.Direct(t).End(0), 2)
		})
	}
}

// A client uses the sequence of an old batch for another message. Kafka refuses that if the old
// batch is not one of the producer's last five. A success would mean that the message is lost.
func TestOldSequenceWithOtherContent(t *testing.T) {
	t.Parallel()
	r := NewRig(t)
	for partition, c := range []*Client{r.Direct(t), r.Dial(t)} {
		b := Batch{Partition: int32(partition), PID: c.ProducerID(), Values: "a"}
		for ; b.First < 10; b.First++ {
			Expect(t, "a new message", c.Produce(ProduceRequest(9, -1, b))[0].Code, 0)
		}
		b.First, b.Values = 0, "Z"
		Expect(t, "another message with the first sequence", c.Produce(ProduceRequest(9, -1, b))[0].Code, 45)
		b.Values, b.Timestamp = "a", 1
		Expect(t, "an equal one, sent later", c.Produce(ProduceRequest(9, -1, b))[0].Code, 45)
	}
}

// An idempotent client writes to a topic with keys and to another one over one connection. The
// race detector watches.
func TestTopicsWithAndWithoutIDs(t *testing.T) {
	t.Parallel()
	r := NewRuledRig(t, func(c *proxy.Config) { c.IDs.Rules[0].Topics = Topic })
	create := kmsg.NewPtrCreateTopicsRequest()
	create.Topics = []kmsg.CreateTopicsRequestTopic{{Topic: "other", NumPartitions: 1, ReplicationFactor: 1}}
	Expect(t, "create", r.Direct(t).Ask(create).(*kmsg.CreateTopicsResponse).Topics[0].ErrorCode, 0)
	c := r.Dial(t)
	b := Plain(0, "", 7)
	b.PID, b.Epoch = c.ProducerID(), 0
	const messages = 300
	done := make(chan struct{})
	go func() {
		defer close(done)
		for range 2 * messages {
			c.Conn.SetDeadline(time.Now().Add(wait.Limit)) // for each answer, so that only a hang fails
			if _, err := ReadFrame(c.Conn); err != nil {
				t.Error(err)
				return
			}
		}
	}()
	for b.First = range int32(messages) {
		b.Values = string(rune('a' + b.First%26))
		req := ProduceRequest(9, -1, b)
		c.Send(req)
		req.Topics[0].Topic = "other"
		c.Send(req)
	}
	<-done
}
