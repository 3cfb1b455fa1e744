package tracking

import (
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/internal/kafka/wire"
	"github.com/oncegate/oncegate/proxy/step"
	"github.com/oncegate/oncegate/proxy/test/steptest"
)

type conn struct {
	*steptest.Conn
	Step
	t        *testing.T
	replaced int
}

var expect = steptest.Expect

// send decides on a batch, queues it unless it is answered, and returns the outcome.
func (c *conn) send(batch []byte) string {
	c.t.Helper()
	p := c.Read(batch)
	expect(c.t, "error", c.Decide(p), nil)
	if p.Batches[0].Disposition != step.Local {
		c.Queue = append(c.Queue, p)
	}
	return steptest.Outcome(c.t, p)
}

// setKnown settles the oldest batch. It returns what the client gets instead of the broker's answer, if anything.
func (c *conn) setKnown(code int16, offset int64) string {
	c.t.Helper()
	p, resp := c.Answer(code, offset)
	expect(c.t, "error", c.Settle(p, 0, resp), nil)
	if !p.Batches[0].HasLocalResponse {
		return ""
	}
	return steptest.Outcome(c.t, p)
}

func connect(t *testing.T, w *steptest.World) *conn {
	c := &conn{Conn: w.Connect(), t: t}
	c.Init(&Config{Common: w.Common, Windows: w.Windows}, c.Client, &c.View, &c.Asked, &c.Ask, func(int) { c.replaced++ })
	return c
}

func batch(first int32, words string) []byte { return steptest.Sequenced(7, first, words) }

func TestRetryIsAnsweredOnAnyConnection(t *testing.T) {
	w := steptest.NewWorld(t)
	c := connect(t, w)
	expect(t, "original", c.send(batch(0, "a b")), "send a b as 7/0")
	expect(t, "its answer", c.setKnown(wire.None, 40), "")
	expect(t, "retry", connect(t, w).send(batch(0, "a b")), "answer 0 at 40")
	expect(t, "next", c.send(batch(2, "c")), "send c as 7/2")
	expect(t, "batches that may replace values", c.replaced, 2)
	expect(t, "producer id", c.ProducerID(), 7)
}

func TestOnlyTheBrokerAnswersAClientWithItsOwnLogin(t *testing.T) {
	c := connect(t, steptest.NewWorld(t))
	c.Client.SASLPassthrough.Store(true)
	c.send(batch(0, "a"))
	c.setKnown(wire.None, 40)
	expect(t, "retry", c.send(batch(0, "a")), "send a as 7/0")
}

func TestRetryOfALostOrRefusedBatchIsForwarded(t *testing.T) {
	c := connect(t, steptest.NewWorld(t))
	c.send(batch(0, "a"))
	c.setKnown(wire.NotEnoughReplicas, -1)
	expect(t, "after a refusal", c.send(batch(0, "a")), "send a as 7/0")
	p, _ := c.Answer(wire.None, 0)
	c.Lost(&p.Batches[0])
	expect(t, "after a loss", c.send(batch(0, "a")), "send a as 7/0")
}

func TestSecondBatchWaitsForTheFirst(t *testing.T) {
	for code, want := range map[int16]string{wire.None: "send b as 7/1", wire.NotEnoughReplicas: "answer 19 at -1"} {
		c := connect(t, steptest.NewWorld(t))
		c.send(batch(0, "a"))
		c.Meanwhile = func() { c.setKnown(code, 0) }
		expect(t, "second", c.send(batch(1, "b")), want)
		expect(t, "it has waited", c.Meanwhile == nil, true)
	}
}

// A producer's first batch here has a later sequence. Only a broker that knows the producer checks it.
func TestBrokerIsAskedAboutAStranger(t *testing.T) {
	for known, want := range map[int64]string{7: "send a as 7/5", 8: "answer 7 at -1"} {
		c := connect(t, steptest.NewWorld(t))
		c.Broker = func(req kmsg.Request) kmsg.Response {
			resp, ok := req.ResponseKind().(*kmsg.DescribeProducersResponse)
			if !ok {
				return nil
			}
			resp.Topics = []kmsg.DescribeProducersResponseTopic{{Topic: steptest.Topic, Partitions: []kmsg.DescribeProducersResponseTopicPartition{{
				ActiveProducers: []kmsg.DescribeProducersResponseTopicPartitionActiveProducer{{ProducerID: known}},
			}}}}
			return resp
		}
		expect(t, "batch", c.send(batch(5, "a")), want)
		expect(t, "asked", slices.Contains(c.Questions, kmsg.DescribeProducers), true)
	}
}

func TestDuplicateSequenceIsASuccess(t *testing.T) {
	c := connect(t, steptest.NewWorld(t))
	c.send(batch(0, "a"))
	expect(t, "answer", c.setKnown(wire.DuplicateSequenceNumber, -1), "answer 0 at -1")
}

func TestPlainBatchIsLeftAlone(t *testing.T) {
	c := connect(t, steptest.NewWorld(t))
	expect(t, "batch", c.send(steptest.Plain("a")), "send a as -1/-1")
	expect(t, "fate", c.Queue[0].Batches[0].Disposition, step.Untracked)
}
