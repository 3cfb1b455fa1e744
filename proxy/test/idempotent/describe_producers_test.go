package proxy

import (
	"cmp"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/internal/wire"
	"github.com/oncegate/oncegate/proxy/internal/produce/ownids"
	"github.com/oncegate/oncegate/test/fake"
	"github.com/oncegate/oncegate/test/wait"
)

// byID makes a request name the topic by its id.
func (r *rig) byID(req *kmsg.ProduceRequest) *kmsg.ProduceRequest {
	if req.Version >= ownids.NamesByID {
		req.Topics[0].TopicID = r.broker.TopicInfo(testTopic).TopicID
	}
	return req
}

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
			r := newRig(t)
			r.direct(t).produce(produceRequest(9, -1, testBatch{pid: 99, count: 1})) // else kfake accepts only sequence 0
			if c.answer != 0 {
				r.broker.ControlKey(int16(kmsg.DescribeProducers), func(req kmsg.Request) (kmsg.Response, error, bool) {
					resp := req.ResponseKind().(*kmsg.DescribeProducersResponse)
					resp.Topics = []kmsg.DescribeProducersResponseTopic{{Topic: testTopic, Partitions: []kmsg.DescribeProducersResponseTopicPartition{{ErrorCode: c.answer}}}}
					return resp, nil, true
				})
			}
			client := r.dial(t)
			send := func(first int32) int16 {
				return client.produce(r.byID(produceRequest(c.version, -1, testBatch{pid: 7, first: first, count: 1})))[0].code
			}
			expect(t, "the second batch", send(1), cmp.Or(c.answer, wire.RequestTimedOut))
			expect(t, "the first batch", send(0), 0)
			expect(t, "the second batch again", send(1), 0)
		})
	}
}

// One partition of a request has moved away, so the broker can't tell anything about it. The
// batches of the other partition are stored all the same, in their order.
func TestOnePartitionCannotBeVerified(t *testing.T) {
	t.Parallel()
	for name, before := range map[string]func(*rig, *testing.T) *testClient{"unknown producer": (*rig).direct, "known producer": (*rig).dial} {
		t.Run(name, func(t *testing.T) {
			broker := fake.Start(t, kfake.NumBrokers(2), kfake.SeedTopics(2, testTopic))
			move := func(partition, to int32) { expect(t, "move", broker.MoveTopicPartition(testTopic, partition, to), nil) }
			batch := func(partition, first int32) testBatch {
				return testBatch{partition: partition, pid: 7, first: first, count: 1}
			}
			move(0, 0)
			move(1, 0)
			r := newRigBefore(t, broker, broker.ListenAddrs(), func(c *Config) { c.BrokerCount = 2 })
			c := before(r, t)
			c.produce(produceRequest(9, -1, batch(0, 0), batch(1, 0)))
			c.produce(produceRequest(9, -1, batch(0, 1)))
			c.conn.Close()
			eventually(t, "nobody is connected", func() bool { return r.Stats().Connections.Load() == 0 })
			move(0, 1)
			broker.ControlKey(int16(kmsg.DescribeProducers), func(req kmsg.Request) (kmsg.Response, error, bool) {
				broker.KeepControl() // kfake itself would not list the producer
				resp := req.ResponseKind().(*kmsg.DescribeProducersResponse)
				resp.Topics = []kmsg.DescribeProducersResponseTopic{{Topic: testTopic, Partitions: []kmsg.DescribeProducersResponseTopicPartition{
					{ErrorCode: wire.NotLeaderOrFollower},
					{Partition: 1, ActiveProducers: []kmsg.DescribeProducersResponseTopicPartitionActiveProducer{{ProducerID: 7}}},
				}}}
				return resp, nil, true
			})
			c = r.dial(t)
			for i := range int32(2) { // the first one is a retry for partition 0
				got := c.produce(produceRequest(9, -1, batch(0, i+1), batch(1, i+1)))
				expect(t, "the client may try again", kerr.IsRetriable(kerr.ErrorForCode(got[0].code)), true)
				expect(t, "the other partition", got[1], answerOf{1, 0, int64(i + 1)})
			}
			move(0, 0)
			for i := range int32(2) {
				got := c.produce(produceRequest(9, -1, batch(0, i+1), batch(1, i+3)))
				expect(t, "it is back", got, []answerOf{{0, 0, int64(i + 1)}, {1, 0, int64(i + 3)}})
			}
		})
	}
}

// Oncegate was restarted while a producer writes to many partitions. It asks about all of them
// together.
func TestManyProducersAreOneQuestion(t *testing.T) {
	t.Parallel()
	const partitions = 200
	broker := fake.Start(t, kfake.SeedTopics(partitions, testTopic))
	r := newRigBefore(t, broker, broker.ListenAddrs())
	var questions atomic.Int32
	broker.ControlKey(int16(kmsg.DescribeProducers), func(kmsg.Request) (kmsg.Response, error, bool) {
		broker.KeepControl()
		questions.Add(1)
		return nil, nil, false
	})
	var batches []testBatch
	for i := range int32(partitions) {
		batches = append(batches, testBatch{partition: i, pid: 7, first: 1, count: 1})
	}
	expect(t, "answers", len(r.dial(t).produce(produceRequest(9, -1, batches...))), partitions)
	expect(t, "questions", questions.Load(), 2) // the first one shows how long the answers are
}

// A client sends a message, hangs up, and sends it again. It names the topic by its id, which
// Oncegate has never seen: the client asked for it before Oncegate was started.
func TestRetryByTopicID(t *testing.T) {
	t.Parallel()
	for _, version := range []int16{9, 13} {
		t.Run(fmt.Sprint("v", version), func(t *testing.T) {
			r := newRig(t)
			req := r.byID(produceRequest(version, 1, plain(0, "ab", 7)))
			release := make(chan struct{})
			c, held := r.dial(t), r.holdProduce(release)
			c.send(req)
			<-held
			c.conn.Close()
			eventually(t, "its client may send it again", func() bool { return r.OpenCopies() == 1 })
			close(release)
			eventually(t, "the session has ended", func() bool { return r.sum(func(*session) int { return 1 }) == 0 })
			expect(t, "retry", r.dial(t).produce(req), []answerOf{{0, 0, 0}})
			expect(t, "log end", r.direct(t).end(0), 2)
		})
	}
}

// A client uses the sequence of an old batch for another message. Kafka refuses that if the old
// batch is not one of the producer's last five. A success would mean that the message is lost.
func TestOldSequenceWithOtherContent(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	for partition, c := range []*testClient{r.direct(t), r.dial(t)} {
		b := testBatch{partition: int32(partition), pid: c.producerID(), values: "a"}
		for ; b.first < 10; b.first++ {
			expect(t, "a new message", c.produce(produceRequest(9, -1, b))[0].code, 0)
		}
		b.first, b.values = 0, "Z"
		expect(t, "another message with the first sequence", c.produce(produceRequest(9, -1, b))[0].code, 45)
		b.values, b.timestamp = "a", 1
		expect(t, "an equal one, sent later", c.produce(produceRequest(9, -1, b))[0].code, 45)
	}
}

// An idempotent client writes to a topic with keys and to another one over one connection. The
// race detector watches.
func TestTopicsWithAndWithoutKeys(t *testing.T) {
	t.Parallel()
	r := newKeyedRig(t, func(c *Config) { c.Keys.Rules[0].Topics = testTopic })
	create := kmsg.NewPtrCreateTopicsRequest()
	create.Topics = []kmsg.CreateTopicsRequestTopic{{Topic: "other", NumPartitions: 1, ReplicationFactor: 1}}
	expect(t, "create", r.direct(t).ask(create).(*kmsg.CreateTopicsResponse).Topics[0].ErrorCode, 0)
	c := r.dial(t)
	b := plain(0, "", 7)
	b.pid, b.epoch = c.producerID(), 0
	const messages = 300
	done := make(chan struct{})
	go func() {
		defer close(done)
		for range 2 * messages {
			c.conn.SetDeadline(time.Now().Add(wait.Limit)) // for each answer, so that only a hang fails
			if _, err := readFrame(c.conn); err != nil {
				t.Error(err)
				return
			}
		}
	}()
	for b.first = range int32(messages) {
		b.values = string(rune('a' + b.first%26))
		req := produceRequest(9, -1, b)
		c.send(req)
		req.Topics[0].Topic = "other"
		c.send(req)
	}
	<-done
}
