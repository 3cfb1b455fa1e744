package joining

import (
	"testing"

	"github.com/oncegate/oncegate/internal/kafka/wire"
	. "github.com/oncegate/oncegate/proxy/test/proxytest"
)

// Another client has the id of a later part, and fills the slot with only that. Then Oncegate is killed.
func TestALaterPartFillsTheSlotBeforeAKill(t *testing.T) {
	t.Parallel()
	r := NewStrictRig(t, 1<<20)
	c := r.Dial(t)
	all := Singles(-1, c.ProducerID(), "a b")
	failOnce(r)
	Expect(t, "answer to the joined batch", c.Burst(all...)[1][0].Code, InDoubt)
	Expect(t, "the other client's answer", r.Dial(t).Produce(Singles(-1, -1, "b")[0])[0].Code, wire.None)
	c = r.AfterKill(t, ByHeader).Dial(t)
	for _, req := range all {
		for attempt := 0; c.Produce(req)[0].Code != 0; attempt++ {
			Expect(t, "attempts end", attempt < 5, true)
		}
	}
	Expect(t, "log", r.Values(t), "ba")
}

// Too few replicas are left for a joined batch with acks=0, and some of its records are known. The others are stored unchecked.
func TestUncheckedPartsLackWhatIsStored(t *testing.T) {
	t.Parallel()
	r := NewStrictRig(t, 1<<20, DroppingConflicts)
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
