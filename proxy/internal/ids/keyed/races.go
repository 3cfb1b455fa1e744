package keyed

import (
	"slices"

	"github.com/oncegate/oncegate/dedup/keys"
	"github.com/oncegate/oncegate/internal/ids/replay"
)

// Another producer may write a batch's ids while the batch takes its turns. replay/races.go says what follows from that.

// minGivenUp is how many slots Keys.givenUp remembers at least. A forgotten one only costs a turn, or a duplicate.
const minGivenUp = 2000

// noteGivenUp records that the batch no longer writes into the slot that it has claimed. The lock is held.
func (k *Keys) noteGivenUp(kb *Batch) {
	k.givenUp.Put(kb.NewSlot, struct{}{})
	if kb.NewClaim != nil {
		k.givenUp.Put(kb.NewClaim.Slot, struct{}{})
	}
}

// dueRepeats returns the repeats that are stored again at once, since no other batch is writing them. The lock is held.
func (k *Keys) dueRepeats(kb *Batch) []replay.Again {
	var claims map[keys.Key]*keys.Claim // made only if an id is pending
	return kb.replay.Defer(func(i int) bool {
		if !kb.isPending(kb.Records[i]) {
			return false
		}
		if claims == nil {
			claims = pendingClaims(kb.Table)
		}
		c := claims[kb.Records[i].Key]
		if c == nil || kb.isOwn(c.Slot) {
			return false
		}
		isRestored := !k.store.IsShared() && c.At < k.startedAt
		return !isRestored && !k.givenUp.Has(c.Slot)
	})
}

// isOwn reports whether the batch has claimed a slot, and not written into it yet.
func (kb *Batch) isOwn(slot keys.Slot) bool {
	return slot == kb.NewSlot || slices.Contains(kb.UnusedSlots, slot)
}

func (kb *Batch) writesOld() bool { return kb.replay != nil && kb.replay.WritesOld() }

// LearnLogEnd calls read if the batch needs its partition's high watermark before it writes. If that fails, a repeat may be
// stored again without need.
func (kb *Batch) LearnLogEnd(read func() (int64, error)) {
	if !kb.writesOld() || !kb.replay.NeedsLogEnd() {
		return
	}
	if end, err := read(); err == nil {
		kb.replay.NoteLogEnd(end)
	}
}

// repeatRaced changes the ids of the records that another batch has stored too early. The lock is held.
func (k *Keys) repeatRaced(kb *Batch) {
	if !kb.writesOld() {
		return
	}
	raced := kb.replay.FindRaced(func(i int) (replay.State, int64) {
		if _, isStored := kb.Table.Place(kb.Records[i].Key); isStored {
			return replay.Stored, kb.offsetOf(i)
		}
		if kb.isPending(kb.Records[i]) {
			return replay.Pending, replay.NoOffset
		}
		return replay.New, replay.NoOffset
	})
	if raced != nil {
		kb.Raced = append(kb.Raced, k.changeIDs(kb, raced)...)
	}
}
