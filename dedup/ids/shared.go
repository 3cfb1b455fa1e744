package ids

import "slices"

// Held is what the shared store holds for an id. The id is either stored, or pending in a slot.
type Held struct {
	Stored bool
	Place  Place // if it is stored. If it is pending, only Sum and LongSum of an exact record are set
	Slot   Slot  // if it is pending
	At     int64 // when it was claimed, in milliseconds
}

// Shared returns a table for one batch, made from the shared store's response. The caller has tried to
// claim each id of the batch for newSlot, and held is what the store now holds for each.
//
// The store must have answered for every id. Otherwise the slot may have pending ids that the table does
// not know of.
//
// Of several records with the same Fingerprint, the caller must claim only the first, and copy its result to the
// others. So records that look the same are always in one slot. Otherwise one of them in the log could be mistaken
// for another.
//
// claimed reports whether ids are pending in newSlot now. Then newSlot must never be used for other records.
func Shared(batch []Record, held []Held, newSlot Slot) (t *Table, claimed bool) {
	// If ids are pending in other slots, the records have to be written in turns, to keep their
	// order. Then newSlot is treated like the other slots.
	onlyNewSlot := !slices.ContainsFunc(held, func(h Held) bool { return !h.Stored && h.Slot != newSlot && h.Slot != Slot{} })
	size := len(batch)
	if !onlyNewSlot { // a turn may store a record again, under a synthetic id; that must not push another id out
		size *= 2
	}
	t = NewTable(NewWindow(size))
	t.shared = true
	var claims map[Slot]*Claim
	for i, r := range batch {
		h := &held[i]
		if r.ID == (ID{}) || t.pending.get(r.ID) != nil {
			continue
		}
		if h.Stored {
			if _, twice := t.find(r.ID); !twice {
				t.stored.Add(r.ID, h.Place)
			}
			continue
		}
		if h.Slot == newSlot {
			claimed = true
			if onlyNewSlot {
				continue
			}
		}
		c := claims[h.Slot]
		if c == nil {
			// Nobody knows which other ids are pending in another batch's slot. So only the log tells
			// what it holds.
			c = &Claim{Slot: h.Slot, At: h.At, taken: h.Slot != newSlot}
			if claims == nil {
				claims = make(map[Slot]*Claim)
			}
			claims[h.Slot] = c
		}
		r.Sum, r.LongSum = h.Place.Sum, h.Place.LongSum // whoever claimed the id may have sent other content
		c.records = append(c.records, r)
		t.pending.set(r.ID, c)
	}
	t.batchClaim = claims[newSlot]
	return t, claimed
}

// IsPending reports whether an id has a slot, and is not known to be stored. The zero id, of a record without one, never is.
func (t *Table) IsPending(id ID) bool { return id != ID{} && t.Continues([]Record{{ID: id}}) }

// Continues reports whether the first record of a batch that is not stored has a slot. Then the
// batch can be submitted to the table from Shared once more, without a new claim. If each turn made a
// claim, the records of a batch might never come together in one slot.
func (t *Table) Continues(batch []Record) bool {
	for _, r := range batch {
		if r.ID == (ID{}) {
			return t.batchClaim != nil && !t.batchClaim.over
		}
		if _, stored := t.find(r.ID); !stored {
			return t.pending.get(r.ID) != nil
		}
	}
	return false
}

// Settled calls f for each id of a claim that is over. The caller must tell the shared store where each id
// is stored, or that it is free again. It may only free ids that the store still has as pending in the
// claim's slot.
func (t *Table) Settled(c *Claim, f func(id ID, at Place, stored bool)) {
	for rank := range c.records {
		if r := &c.records[rank]; c.asClaimed {
			f(r.ID, r.At(c.Slot.Partition, OffsetAt(c.offset, rank)), true)
		} else {
			at, stored := t.find(r.ID)
			f(r.ID, at, stored)
		}
	}
}

// Place returns where an id is stored. stored is false if the table does not know that.
func (t *Table) Place(id ID) (at Place, stored bool) {
	if id == (ID{}) {
		return Place{}, false
	}
	return t.find(id)
}
