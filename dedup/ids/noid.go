package ids

import "slices"

// A record without an id is written each time that it comes, and never into the slot of another batch. But
// it must keep its order: a tombstone that is stored after the next value deletes that value. So a batch with
// a pending id is written in several turns. The first turn writes the head, which is the records before
// that id. The next turn writes the old slot's records, up to the next record without an id.
//
// If such a turn writes a record without an id, the record gets a unique synthetic id. So the batch's next
// turn knows that it is stored.

// syntheticID returns the id for record i of a batch that is written into a slot. No slot is written twice
// by such turns, so the id is unique.
func syntheticID(slot Slot, i int) ID {
	var topic uint64
	for n, b := range slot.Topic {
		topic ^= uint64(b) << (n % 8 * 8)
	}
	producer := scramble(scramble(topic^uint64(slot.Partition)<<16^uint64(uint16(slot.Epoch))) ^ uint64(slot.ProducerID))
	place := uint64(uint32(slot.First))<<32 | uint64(i)
	return ID{scramble(producer ^ place), producer | 1}
}

// scramble maps different numbers to different ones that look random.
func scramble(x uint64) uint64 {
	const odd = 0x9e3779b97f4a7c15
	x = (x ^ x>>32) * odd
	x = (x ^ x>>29) * odd
	return x ^ x>>32
}

func hasNoID(r Record) bool { return r.ID == ID{} }

// submitInTurns keeps the order of a batch that has pending ids. c is the claim of the first of them. Usually its slot is filled
// first. But a record without an id before that one, such as a tombstone, would then be stored after it. So such a head is
// written first, in a turn of its own.
func (t *Table) submitInTurns(c *Claim, batch []Record, newSlot Slot) Verdict {
	if !slices.ContainsFunc(batch, hasNoID) {
		return t.fill(c, batch)
	}
	head := batch[:slices.IndexFunc(batch, func(r Record) bool { return t.pending.get(r.ID) != nil })]
	headLacksID := slices.ContainsFunc(head, hasNoID)
	switch {
	case t.batchClaim != nil && !t.batchClaim.over && (headLacksID || c == t.batchClaim):
		t.addToBatchClaim(batch)
		return t.fill(t.batchClaim, batch)
	case !headLacksID || (t.shared && t.settled): // then newSlot is no longer new, and free ids are not claimed in the store
		return t.fill(c, batch)
	}
	for i := range head {
		if hasNoID(head[i]) {
			head[i].ID = syntheticID(newSlot, i)
		}
	}
	v := t.claimAll(head, newSlot, false)
	v.Last = false
	return v
}

// addToBatchClaim adds the records without an id to the claim that the batch has made in a shared store, up to the first
// record that needs another slot.
func (t *Table) addToBatchClaim(batch []Record) {
	for i := range batch {
		r := &batch[i]
		if hasNoID(*r) {
			r.ID = syntheticID(t.batchClaim.Slot, i)
			t.batchClaim.records = append(t.batchClaim.records, *r)
			t.pending.set(r.ID, t.batchClaim)
		}
		_, stored := t.find(r.ID)
		if !stored && t.pending.get(r.ID) != t.batchClaim {
			return
		}
	}
}
