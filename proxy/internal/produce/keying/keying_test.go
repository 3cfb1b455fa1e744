package keying

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/internal/records"
	"github.com/oncegate/oncegate/internal/wire"
	"github.com/oncegate/oncegate/proxy/internal/keyed"
	"github.com/oncegate/oncegate/proxy/internal/produce/step"
	"github.com/oncegate/oncegate/proxy/internal/produce/steptest"
	"github.com/oncegate/oncegate/proxy/internal/topics"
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
	expect(c.t, "error", c.Decide(p), nil)
	if p.Batches[0].Disposition != step.Local {
		c.Queue = append(c.Queue, p)
	}
	return steptest.Outcome(c.t, p)
}

// answer settles the oldest batch. It returns what the client gets instead of the broker's answer, if anything.
func (c *conn) answer(code int16, offset int64) string {
	c.t.Helper()
	p, resp := c.Answer(code, offset)
	c.Settle(p, 0, resp)
	if !p.Batches[0].HasLocalResponse {
		return ""
	}
	return steptest.Outcome(c.t, p)
}

type world struct {
	*steptest.World
	cfg *Config
}

func newWorld(t *testing.T, rule keyed.Rule) world {
	w := steptest.NewWorld(t)
	k, err := keyed.New(keyed.Config{Rules: []keyed.Rule{rule}, Window: time.Hour, Bytes: 1 << 20})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(k.Close)
	k.RebuildFromTopics(t.Context(), w.Cluster, func(string) [16]byte { return w.TopicID }, w.Log)
	k.NoteLogEnd(topics.Partition{Topic: w.Kafka.Topics().Handle([]byte(steptest.Topic), [16]byte{})}, 0)
	return world{w, &Config{Common: w.Common, Keys: k, Windows: w.Windows}}
}

func (w world) connect(t *testing.T) *conn {
	c := &conn{Conn: w.Connect(), t: t}
	c.Init(w.cfg, c.Client, &c.View, &c.Asked, &c.Ask, &c.IDs, func(int) {})
	return c
}

var (
	byID  = keyed.Rule{Topics: steptest.Topic, By: records.ByHeader, Header: "id"}
	plain = steptest.Plain
)

func TestRepeatsAreSkipped(t *testing.T) {
	w := newWorld(t, byID)
	c := w.connect(t)
	expect(t, "first", c.send(plain("1=a 2=b 1=a")), "send a b as 100/0")
	c.answer(wire.None, 40)
	other := w.connect(t)
	expect(t, "all known", other.send(plain("2=b")), "answer 0 at 41")
	expect(t, "some known", other.send(plain("1=a 3=c d")), "send c d as 101/0")
	expect(t, "skipped", w.Stats.KeysLeftOut.Load(), 3)
	expect(t, "without an id", w.Stats.Keyless.Load(), 1)
}

func TestRepeatGoesIntoThePendingSlot(t *testing.T) {
	w := newWorld(t, byID)
	c := w.connect(t)
	c.send(plain("1=a"))
	p, _ := c.Answer(wire.None, 0)
	c.Lost(&p.Stamps[0])
	other := w.connect(t)
	expect(t, "repeat", other.send(plain("1=a")), "send a as 100/0")
	other.answer(wire.None, 40)
	expect(t, "once more", other.send(plain("1=a")), "answer 0 at 40")
}

func TestRefusedIDsAreFree(t *testing.T) {
	c := newWorld(t, byID).connect(t)
	c.send(plain("1=a"))
	c.answer(wire.MessageTooLarge, -1)
	expect(t, "again", c.send(plain("1=b")), "send b as 101/0")
}

func TestTakenSlotIsARetriableError(t *testing.T) {
	c := newWorld(t, byID).connect(t)
	c.send(plain("1=a"))
	expect(t, "answer", c.answer(wire.OutOfOrderSequenceNumber, -1), "answer 19 at -1")
}

func TestBatchesThatAreNotForThisStep(t *testing.T) {
	other, observed := byID, byID
	other.Topics, observed.Observe = "other", true
	for name, c := range map[string]struct {
		rule  keyed.Rule
		words string
	}{"no rule": {other, "1=a"}, "observed": {observed, "1=a"}, "no id": {byID, "a"}} {
		expect(t, name, newWorld(t, c.rule).connect(t).send(plain(c.words)), "send a as -1/-1")
	}
}

func TestDamagedBatchIsRefused(t *testing.T) {
	b := plain("1=a")
	b[len(b)-1]++
	expect(t, "batch", newWorld(t, byID).connect(t).send(b), "answer 2 at -1")
}

func TestAcks0BatchIsWrittenWithAcks(t *testing.T) {
	for code, stops := range map[int16]bool{wire.None: false, wire.MessageTooLarge: true} {
		c := newWorld(t, byID).connect(t)
		var acks []int16
		c.Broker = func(req kmsg.Request) kmsg.Response {
			sent, ok := req.(*kmsg.ProduceRequest)
			if !ok {
				return nil
			}
			acks = append(acks, sent.Acks)
			return &kmsg.ProduceResponse{Topics: []kmsg.ProduceResponseTopic{{Topic: steptest.Topic, Partitions: []kmsg.ProduceResponseTopicPartition{{ErrorCode: code}}}}}
		}
		request := steptest.Frame(0, plain("1=a"))
		expect(t, "error", c.View.Read(request), nil)
		rest, err := c.WriteAcks0(request, nil)
		expect(t, "left to forward", []any{len(rest), err}, []any{0, nil})
		expect(t, "acks", acks, []int16{-1})
		expect(t, "the connection ends", c.Stopped, stops)
	}
}
