package stamping

import (
	"fmt"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/internal/wire"
	"github.com/oncegate/oncegate/proxy/internal/produce/producerids"
	"github.com/oncegate/oncegate/proxy/internal/produce/step"
	"github.com/oncegate/oncegate/proxy/internal/produce/steptest"
)

type conn struct {
	*steptest.Conn
	Step
	t *testing.T
}

var expect = steptest.Expect

// send decides on a batch, queues it unless it is answered, and returns the outcome.
func (c *conn) send(batch []byte) string {
	c.t.Helper()
	p := c.Read(batch)
	expect(c.t, "error", c.decideAll(p), nil)
	if p.Batches[0].Disposition != step.Local {
		expect(c.t, "error", c.Queueing(p), nil)
		c.ReadMissed(c.Step.Queued(p))
		c.Queue = append(c.Queue, p)
	}
	return steptest.Outcome(c.t, p)
}

// answer settles the oldest batch. It returns what the client gets instead of the broker's answer, if anything.
func (c *conn) answer(code int16, offset int64) string {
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
	c.Init(&Config{Common: w.Common, Stamp: true, Receipts: w.Receipts, Writers: &w.Writers, Ends: w.Ends}, c.Client, &c.View, &c.Asked, &c.Ask, &c.IDs)
	c.Register()
	return c
}

// leaves ends the connection. The client misses the answers to its queue.
func (c *conn) leaves() {
	ended := c.BeginDisconnect()
	c.End()
	for _, p := range c.Queue {
		c.ReadMissed(c.Miss(p, nil))
	}
	ended()
}

var plain = steptest.Plain

func TestEqualMessagesAreBothSent(t *testing.T) {
	c := connect(t, steptest.NewWorld(t))
	expect(t, "first", c.send(plain("a b")), "send a b as 100/0")
	expect(t, "its answer", c.answer(wire.None, 40), "")
	expect(t, "second", c.send(plain("a b")), "send a b as 100/2")
}

func TestMissedSuccessPaysForOneRetry(t *testing.T) {
	w := steptest.NewWorld(t)
	first := connect(t, w)
	first.send(plain("a b"))
	first.leaves()
	first.answer(wire.None, 40)
	c := connect(t, w)
	expect(t, "a part, with a new message", c.send(plain("a c")), "send c as 101/0")
	expect(t, "its answer", c.answer(wire.None, 42), "answer 0 at -1") // the records are not in a row
	expect(t, "the other part", c.send(plain("b")), "answer 0 at 41")
	expect(t, "an equal message", c.send(plain("b")), "send b as 101/1")
}

func TestRetryGoesIntoTheSlotOfAnUnknownOutcome(t *testing.T) {
	c := connect(t, steptest.NewWorld(t))
	c.send(plain("a"))
	expect(t, "answer", c.answer(wire.RequestTimedOut, -1), "")
	expect(t, "another message", c.send(plain("b")), "send b as 101/0")
	expect(t, "retry", c.send(plain("a")), "send a as 100/0")
}

func TestRetryWaitsUntilTheEndOfItsConnectionIsNoted(t *testing.T) {
	w := steptest.NewWorld(t)
	first := connect(t, w)
	first.send(plain("a"))
	ended := first.BeginDisconnect()
	c := connect(t, w)
	c.Meanwhile = func() {
		first.leaves()
		first.answer(wire.None, 40)
		ended()
	}
	expect(t, "retry", c.send(plain("a")), "answer 0 at 40")
}

func TestNewTopicHoldsNoCopies(t *testing.T) {
	w := steptest.NewWorld(t)
	first, c := connect(t, w), connect(t, w)
	c.Read(plain("x")) // it has confirmed the old topic
	first.send(plain("a"))
	first.leaves()
	first.answer(wire.None, 40)
	w.TopicID = [16]byte{2}
	c.Broker = func(req kmsg.Request) kmsg.Response {
		if req.Key() == int16(kmsg.Metadata) {
			w.Kafka.Topics().Learn(steptest.Topic, w.TopicID)
			w.Lease(200)
		}
		return nil
	}
	expect(t, "retry", strings.HasPrefix(c.send(plain("a")), "send a as"), true)
}

func TestSixthBatchWaitsForALane(t *testing.T) {
	c := connect(t, steptest.NewWorld(t))
	for i := range producerids.MaxInFlight {
		expect(t, "batch", c.send(plain("a")), fmt.Sprintf("send a as %d/0", 100+i))
	}
	c.Meanwhile = func() { c.answer(wire.None, 0) }
	expect(t, "sixth", c.send(plain("b")), "send b as 100/1")
}

func TestClientGetsNoErrorAboutSequences(t *testing.T) {
	c := connect(t, steptest.NewWorld(t))
	c.send(plain("a"))
	expect(t, "answer", c.answer(wire.OutOfOrderSequenceNumber, -1), "answer 19 at -1")
	expect(t, "retry", c.send(plain("a")), "send a as 101/0")
}

func TestBatchesPassIfTheBrokerRefusesStamps(t *testing.T) {
	c := connect(t, steptest.NewWorld(t))
	c.send(plain("a"))
	expect(t, "answer", c.answer(wire.ClusterAuthorizationFailed, -1), "answer 19 at -1")
	expect(t, "retry", c.send(plain("a")), "send a as -1/-1")
}

func TestUnreadRequestIsDroppedOnceItsClientIsBack(t *testing.T) {
	w := steptest.NewWorld(t)
	old := connect(t, w)
	old.leaves()
	connect(t, w).send(plain("a"))
	expect(t, "error", old.decideAll(old.Read(plain("a"))), ErrOvertaken)
}

func TestUndoFreesTheSlot(t *testing.T) {
	c := connect(t, steptest.NewWorld(t))
	p := c.Read(plain("a"))
	expect(t, "error", c.decideAll(p), nil)
	c.Undo(p)
	expect(t, "next", c.send(plain("b")), "send b as 100/0")
}

// decideAll takes a request through the step, as if no topic had a rule.
func (c *conn) decideAll(p *step.Request) error {
	if err := c.LeaveOutRetries(p); err != nil {
		return err
	}
	return c.Stamp(p)
}
