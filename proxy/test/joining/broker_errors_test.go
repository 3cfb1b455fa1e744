package joining

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/internal/kafka/wire"
	. "github.com/oncegate/oncegate/proxy/test/proxytest"
)

// With keys only in memory, a joined batch has its client's producer id. The broker doesn't recognise
// the retry of a part, and an Oncegate without a rule has to.
func TestPartsOfABorrowedBatchWithoutTheRule(t *testing.T) {
	t.Parallel()
	r := NewStrictRig(t, 1<<20)
	c := r.Dial(t)
	pid := c.ProducerID()
	all := Singles(-1, pid, "a bc d e")
	c.Burst(all[:3]...)
	Expect(t, "requests upstream", r.Produces.Load(), 1)
	restarted := func() *Client { return NewRigBefore(t, r.Broker, r.Broker.ListenAddrs()).Dial(t) }
	alone := func(req *kmsg.ProduceRequest) Answer {
		c := restarted()
		got := c.Produce(req)[0]
		if got.Code == wire.RequestTimedOut { // it was held back once, since this broker doesn't name the producer
			got = c.Produce(req)[0]
		}
		return got
	}

	Expect(t, "other records under a part's sequences", alone(Singles(-1, pid, "a bx")[1]).Code, wire.OutOfOrderSequenceNumber)
	Expect(t, "the last part alone", alone(all[2]), Answer{0, 0, 3})
	Expect(t, "all parts, and a new batch", restarted().Burst(all...), [][]Answer{{{0, 0, 0}}, {{0, 0, 1}}, {{0, 0, 3}}, {{0, 0, 4}}})
	Expect(t, "log", r.Values(t), "abcde")
}

// Another client has the keys of a later part. If only these filled the slot, the broker would take them
// for the first part once Oncegate has lost its memory.
func TestALaterPartDoesNotFillABorrowedSlot(t *testing.T) {
	t.Parallel()
	r := NewStrictRig(t, 1<<20)
	c := r.Dial(t)
	all := Singles(-1, c.ProducerID(), "a b")
	failOnce(r)
	Expect(t, "answer to the joined batch", c.Burst(all...)[1][0].Code, InDoubt)
	Expect(t, "the other client's answer", r.Dial(t).Produce(Singles(-1, -1, "b")[0])[0].Code, wire.None)
	c = NewRigBefore(t, r.Broker, r.Broker.ListenAddrs(), ByHeader).Dial(t)
	for _, req := range all {
		for attempt := 0; c.Produce(req)[0].Code != 0; attempt++ {
			Expect(t, "attempts end", attempt < 5, true)
		}
	}
	Expect(t, "log", r.Values(t), "ab")
}

// The other client then writes the joined batch. If Kafka refuses that, it must not get the refusal. Nor
// may its own records fill the slot after all.
func TestARefusedJoinedBatchFailsNoOtherClient(t *testing.T) {
	t.Parallel()
	r := NewStrictRig(t, 1<<20)
	c := r.Dial(t)
	all := Singles(-1, c.ProducerID(), "a b")
	failOnce(r)
	c.Burst(all...)
	RefuseOnce(r, wire.MessageTooLarge)
	Expect(t, "the other client's answer", r.Dial(t).Produce(Singles(-1, -1, "b")[0]), []Answer{{0, 0, 0}})
	Expect(t, "log", r.Values(t), "b")
	c = NewRigBefore(t, r.Broker, r.Broker.ListenAddrs(), ByHeader).Dial(t)
	for attempt := 0; c.Produce(all[0])[0].Code != 0; attempt++ {
		Expect(t, "attempts end", attempt < 5, true)
	}
	Expect(t, "log after the retry of the first part", r.Values(t), "ba")
}

// Too few replicas are left for a joined batch with acks=0, and some of its records are known. The others are stored unchecked.
func TestUncheckedPartsLackWhatIsStored(t *testing.T) {
	t.Parallel()
	r := NewStrictRig(t, 1<<20)
	c := r.Dial(t)
	c.Produce(Singles(-1, -1, "a")[0])
	RefuseOnce(r, wire.NotEnoughReplicas)
	c.Burst(Singles(0, -1, "a b ac")...)
	c.CaughtUp()
	Expect(t, "log", r.Values(t), "abc")
	Expect(t, "unchecked records", r.Stats().IDsUnchecked.Load(), 2)
}

// failOnce makes the outcome of the next Produce request unknown. It is not stored.
func failOnce(r *StrictRig) { RefuseOnce(r, InDoubt) }
