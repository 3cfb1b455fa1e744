package keys

import "slices"

// Held is what a store that several processes share holds for a key: the key is either stored, or
// pending in a slot.
type Held struct {
	Stored bool
	Place  Place // if it is stored. If it is pending, only an exact content is known, or none
	Slot   Slot  // if it is pending
	At     int64 // when it was claimed, in milliseconds
}

// Shared returns a table for one batch. It knows what the shared store holds for the batch's keys
// after each of them was claimed for the slot mine, unless the store held something already. The
// store must have answered for every key. Otherwise keys may be pending in the slot that the
// table does not know of. It must have been asked only for the first record with each Mark, and
// that answer counts for the others. So records that look the same are always in one slot together.
// Otherwise one of them in the log could count for another one.
//
// claimed reports whether keys are pending in the slot mine now. Then nothing else may ever be
// written into it.
func Shared(batch []Record, held []Held, mine Slot) (t *Table, claimed bool) {
	t = NewTable(NewWindow(len(batch), 0))
	t.shared = true
	// If keys are pending in other slots, the records have to be written in turns, to keep their
	// order. Then the slot mine is one like the others.
	alone := !slices.ContainsFunc(held, func(h Held) bool { return !h.Stored && h.Slot != mine && h.Slot != Slot{} })
	var others map[Slot]*Claim
	for i, r := range batch {
		h := &held[i]
		if r.Key == (Key{}) || t.pending.get(r.Key) != nil {
			continue
		}
		if h.Stored {
			if _, twice := t.find(r.Key); !twice {
				t.stored.Add(r.Key, h.Place)
			}
			continue
		}
		if h.Slot == mine {
			claimed = true
			if alone {
				continue
			}
		}
		c := others[h.Slot]
		if c == nil {
			// Nobody knows which other keys are pending in another batch's slot. So only the log tells
			// what it holds.
			c = &Claim{Slot: h.Slot, At: h.At, taken: h.Slot != mine}
			if others == nil {
				others = make(map[Slot]*Claim)
			}
			others[h.Slot] = c
		}
		r.Sum, r.Fine = h.Place.Sum, h.Place.Fine // whoever claimed the key may have sent other content
		c.records = append(c.records, r)
		t.pending.set(r.Key, c)
	}
	t.mine = others[mine]
	return t, claimed
}

// Continues reports whether the first record of a batch that is not stored has a slot. Then the
// batch can be submitted to the table from Shared once more, without a new claim. If each turn made a
// claim, the records of a batch might never come together in one slot.
func (t *Table) Continues(batch []Record) bool {
	for _, r := range batch {
		if r.Key == (Key{}) {
			return t.mine != nil && !t.mine.over
		}
		if _, stored := t.find(r.Key); !stored {
			return t.pending.get(r.Key) != nil
		}
	}
	return false
}

// Settled calls f for each key of a claim that is over. The shared store must learn where the
// keys are stored, or that they are free again. Only keys that are still pending in the claim's
// slot there may be set free.
func (t *Table) Settled(c *Claim, f func(key Key, at Place, stored bool)) {
	for rank := range c.records {
		if r := &c.records[rank]; c.asClaimed {
			f(r.Key, r.At(c.Slot.Partition, behind(c.offset, rank)), true)
		} else {
			at, stored := t.find(r.Key)
			f(r.Key, at, stored)
		}
	}
}

// Place returns where a key is stored. stored is false if the table does not know that.
func (t *Table) Place(key Key) (at Place, stored bool) {
	if key == (Key{}) {
		return Place{}, false
	}
	return t.find(key)
}
