package keyed

import "github.com/oncegate/oncegate/dedup/keys"

// Compaction may remove records from a slot before it is read. They must not count as missing: an old value would be
// stored again, and the newer one that has replaced it would be skipped.
//
// A compacted batch keeps its range of sequence numbers. That range is all that a broker compares before it
// acknowledges a copy. So where a success would have proved what the slot holds, the range in the log proves it, too.

// claimName names a claim. With a shared store, each batch has its own keys.Claim for it.
type claimName struct {
	slot keys.Slot
	at   int64
}

// NoteInDoubt records that nobody knows whether the write for a batch's verdict is stored.
func (k *Keys) NoteInDoubt(kb *Batch) {
	v := &kb.Verdict
	if !v.Sure {
		return
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	name := claimName{v.Claim.Slot, v.Claim.At}
	earlier, _ := k.wholeSizes.Get(name) // the first write may also have had records without an id
	k.wholeSizes.Min = maxRemembered / 2
	k.wholeSizes.Put(name, max(earlier, len(v.Write)))
}

// NoteCompactedSlot is NoteSlotRecords for a slot that had size records, of which only some remain.
func (k *Keys) NoteCompactedSlot(kb *Batch, remaining []keys.Record, size int) {
	c := kb.Verdict.Claim
	k.mu.Lock()
	wholeSize, _ := k.wholeSizes.Get(claimName{c.Slot, c.At})
	k.mu.Unlock()
	if size == wholeSize {
		remaining = c.Records()
	}
	k.NoteSlotRecords(kb, remaining, unknownOffset)
}
