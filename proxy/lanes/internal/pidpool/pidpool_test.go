package pidpool

import (
	"testing"

	"github.com/oncegate/oncegate/proxy/internal/produce/topics"
)

// A partition's first batch is refused, so its counter is removed. The next batch is stored. Its
// slot must not be given out again, since the broker would drop the second batch in it.
func TestLaneAfterARefusedFirstBatch(r *testing.T) {
	p := New(7, 0, new(Need), 0)
	send := func(partition int32, stored bool) (first int32) {
		turn, slot, ok := p.Reserve(topics.Partition{Index: partition}, 0, 0, false)
		if !ok {
			r.Fatal("no counter is free")
		}
		turn.Records = 1
		turn.Free(stored)
		return slot.First
	}
	if got := [...]int32{send(0, false), send(0, true), send(1, true), send(0, true)}; got != [...]int32{0, 0, 0, 1} {
		r.Errorf("the sequences are %v", got)
	}
}

// A batch is refused while the next one is being stamped. Its retry may have gone into its
// slot. The next batch must not get the same slot, since the broker would drop it.
func TestRetiredProducerStampsNothing(r *testing.T) {
	p := New(7, 0, new(Need), 0)
	first, _, ok := p.Reserve(topics.Partition{}, 0, 0, false)
	if !ok {
		r.Fatal("the first batch gets no slot")
	}
	first.RetireProducerID()
	first.Free(false)
	if _, _, ok := p.Reserve(topics.Partition{}, 0, 0, false); ok {
		r.Error("the next batch gets a slot")
	}
}

// Numbering a batch is on the hot path.
func TestTurnAllocatesNothing(r *testing.T) {
	need := Need{Topics: topics.New()}
	p := New(7, 0, &need, 0)
	allocated := testing.AllocsPerRun(100, func() {
		turn, _, ok := p.Reserve(topics.Partition{}, 1, 0, false)
		if !ok || !p.Suits(&need) {
			r.Fatal("no counter is free")
		}
		turn.Records = 1
		turn.Free(true)
	})
	if allocated != 0 {
		r.Errorf("%v allocations for each batch", allocated)
	}
}
