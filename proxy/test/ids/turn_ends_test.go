package ids_test

import (
	"slices"
	"sync/atomic"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/internal/kafka/wire"
	. "github.com/oncegate/oncegate/proxy/test/proxytest"
	"github.com/oncegate/oncegate/test/kit/audited"
	"github.com/oncegate/oncegate/test/kit/fake"
	"github.com/oncegate/oncegate/test/kit/redis"
)

// However a turn ends, it leaves no id pending that nobody writes, and no message without its dead letter.

// heldWrite is a write that waits in the broker until goOn is closed.
type heldWrite struct {
	wire.BatchHeader
	goOn chan struct{}
}

// scriptWrites gives the first write to the topic an error, and holds those with some numbers, counted from 1.
func (r lettersRig) scriptWrites(firstError int16, hold ...int32) <-chan heldWrite {
	held := make(chan heldWrite, len(hold))
	var requests atomic.Int32
	r.Broker.ControlKey(int16(kmsg.Produce), func(req kmsg.Request) (kmsg.Response, error, bool) {
		r.Broker.KeepControl()
		if hasLetters(req) {
			return nil, nil, false
		}
		n := requests.Add(1)
		if slices.Contains(hold, n) {
			w := heldWrite{goOn: make(chan struct{})}
			w.BatchHeader, _ = wire.PeekBatch(req.(*kmsg.ProduceRequest).Topics[0].Partitions[0].Records)
			held <- w
			fake.Hold(r.Broker, w.goOn)
		}
		return Refusal(req, firstError), nil, n == 1
	})
	return held
}

// code sends a batch on a new connection, and returns its error code.
func (r lettersRig) code(b Batch) int16 { return r.Dial(r.t).Produce(ProduceRequest(9, 1, b))[0].Code }

// expectFree fails unless a message with this id is stored in the partition that it is sent to.
func (r lettersRig) expectFree(id string) {
	r.t.Helper()
	Expect(r.t, "the corrected message", r.Insist(r.t, messages(3, "z", id)), Answer{3, 0, 0})
}

func TestTurnEndsWhenItsLettersFail(t *testing.T) {
	t.Parallel()
	withEachStore(t, func(t *testing.T, r lettersRig, _ *Rig) {
		Expect(t, "the original", r.code(messages(0, "a", "1")), 0)
		r.refuses.Store(true)
		Expect(t, "a repeat, and a new id", r.code(messages(0, "ab", "1 2")), wire.RequestTimedOut)
		r.refuses.Store(false)
		r.expectFree("2")
	})
}

func TestTurnEndsWhenItsTopicIsNotConfirmed(t *testing.T) {
	t.Parallel()
	withEachStore(t, func(t *testing.T, r lettersRig, _ *Rig) {
		c := r.Dial(t)
		Expect(t, "a first batch", c.Produce(ProduceRequest(9, 1, messages(0, "a", "1")))[0].Code, 0)
		var isForbidden atomic.Bool
		isForbidden.Store(true)
		r.Broker.ControlKey(int16(kmsg.Metadata), func(req kmsg.Request) (kmsg.Response, error, bool) {
			r.Broker.KeepControl()
			resp := req.ResponseKind().(*kmsg.MetadataResponse)
			resp.Topics = []kmsg.MetadataResponseTopic{{Topic: new(Topic), ErrorCode: wire.TopicAuthorizationFailed}}
			return resp, nil, isForbidden.Load() && req.(*kmsg.MetadataRequest).IncludeTopicAuthorizedOperations
		})
		if c.Produce(ProduceRequest(9, 1, messages(0, "bb", "2 2")))[0].Code == 0 {
			t.Fatal("a batch with a repeat is acknowledged without the broker's word on its topic")
		}
		isForbidden.Store(false)
		r.expectFree("2")
	})
}

// An id is sent to two partitions. The second batch waits for the first, which the broker refuses.
func TestTurnEndsAfterWaitingForTheOwner(t *testing.T) {
	t.Parallel()
	withEachStore(t, func(t *testing.T, r lettersRig, _ *Rig) {
		awaitWhole(t, r.Rig) // after a wait for the filler, either partition could go first
		r.scriptWrites(wire.InvalidRecord)
		got := r.Dial(t).Produce(ProduceRequest(9, 1, messages(0, "a", "1"), messages(1, "b", "1")))
		Expect(t, "codes", []int16{got[0].Code, got[1].Code}, []int16{wire.InvalidRecord, 0})
		Expect(t, "records", r.Direct(t).Ends(2), []int64{0, 1})
	})
}

// If the first verdict left its ids pending, the first part would be its own rival, and get a needless letter.
func TestTurnEndsWhenItsBatchIsSplit(t *testing.T) {
	t.Parallel()
	withEachStore(t, func(t *testing.T, r lettersRig, _ *Rig) {
		held := r.scriptWrites(InDoubt, 2)
		Expect(t, "the old slot", r.code(messages(0, "x", "1")), InDoubt)
		c, first := r.Dial(t), ProduceRequest(9, 1, messages(0, "w", "2"))
		ids := []int32{c.Send(first)}
		write := <-held
		ids = append(ids, c.Send(ProduceRequest(9, 1, messages(0, "aN", "3 -"))), c.Send(ProduceRequest(9, 1, messages(0, "x", "1"))))
		Eventually(t, "both wait", func() bool { return r.InFlight() == 3 })
		close(write.goOn)
		for _, id := range ids {
			Expect(t, "code", AnswersOf(c.Receive(first, id))[0].Code, 0)
		}
		Expect(t, "topics", []string{r.values(Topic), r.values(deadTopic)}, []string{"Nawx", "x"})
	})
}

// A new message comes before a retried one. A rival overtakes the turn that writes the new one.
func TestDeadLetterOfAnOvertakenFirstTurn(t *testing.T) {
	t.Parallel()
	withEachStore(t, func(t *testing.T, r lettersRig, other *Rig) {
		held := r.scriptWrites(InDoubt, 2)
		Expect(t, "the old slot", r.code(messages(0, "x", "1")), InDoubt)
		c, late := r.Dial(t), ProduceRequest(9, 1, messages(0, "ax", "2 1"))
		id := c.Send(late)
		write := <-held
		Expect(t, "the rival", other.Insist(t, messages(0, "B", "2")).Code, 0)
		close(write.goOn)
		Expect(t, "the owner", AnswersOf(c.Receive(late, id))[0].Code, 0)
		Expect(t, "topic", r.values(Topic), "Bx")
		r.keeps("a")
	})
}

// A release that does not count its writers fills the first turn's slot with another of its ids. The broker acknowledges
// that turn all the same. Its message then loses its next slot to a rival.
func TestDeadLetterAfterASuccessForOtherIDs(t *testing.T) {
	t.Parallel()
	r := lettersRig{Rig: NewRig(t, Sharing(t, redis.Start(t)), withDeadLetters, NotFilling), t: t}
	audited.CreateTopic(t, audited.Client(t, r.Broker), deadTopic, 1, nil)
	held := r.scriptWrites(InDoubt, 2, 4)
	Expect(t, "the old slot", r.code(messages(0, "x", "1")), InDoubt)
	c, late := r.Dial(t), ProduceRequest(9, 1, messages(0, "axb", "2 1 3"))
	id := c.Send(late)

	write, uncounted := <-held, messages(0, "b", "3")
	uncounted.PID, uncounted.Epoch, uncounted.First = write.ProducerID, write.ProducerEpoch, write.BaseSequence
	Expect(t, "the other release", r.Direct(t).Produce(ProduceRequest(9, -1, uncounted))[0].Code, 0)
	close(write.goOn)

	write = <-held
	Expect(t, "the rival", r.Insist(t, messages(0, "A", "2")).Code, 0)
	close(write.goOn)
	Expect(t, "the owner", AnswersOf(c.Receive(late, id))[0].Code, 0)
	Expect(t, "topic", r.values(Topic), "Abx")
	r.keeps("a")
}

// The store forgets a rival before the slot's owner asks for it.
func TestDeadLetterOfAMessageWhoseRivalIsForgotten(t *testing.T) {
	t.Parallel()
	server := redis.Start(t)
	r := lettersRig{Rig: NewRig(t, Sharing(t, server), withDeadLetters), t: t}
	audited.CreateTopic(t, audited.Client(t, r.Broker), deadTopic, 1, nil)
	Eventually(t, "the store answers", func() bool { return r.IDStats().Whole > 0 })
	underWay, goOn := holdFirstWrite(r.Broker)
	c, late := r.Dial(t), ProduceRequest(9, 1, messages(0, "a", "1"))
	id := c.Send(late)
	<-underWay
	Expect(t, "the rival", r.Insist(t, messages(0, "B", "1")).Code, 0)
	server.Do(t, "FLUSHALL")
	close(goOn)
	Expect(t, "the owner", AnswersOf(c.Receive(late, id))[0].Code, 0)
	r.keeps("aB")
}
