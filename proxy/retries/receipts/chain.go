package receipts

import (
	"context"
	"iter"
	"slices"

	"github.com/oncegate/oncegate/dedup/sequence"
	"github.com/oncegate/oncegate/dedup/stamp"
	"github.com/oncegate/oncegate/internal/kafka/kafkalog"
)

// A writer's batches have consecutive sequence numbers, and it may join several of the client's. Each of these parts is a
// copy of its own, whose slot is its share of the joined batch's sequence numbers.

// Location says where the log may have a copy.
type Location struct {
	// IsClaimed reports whether the ids of its attempt still lead to its slot. It is nil if the copy has had no attempt.
	IsClaimed func(context.Context) bool

	Before int32 // how many records of its joined batch come before it
	Near   int64 // an offset shortly after which it probably lies, or −1; it only makes the search quicker
}

// SetLocation records the location of a copy that a writer has sent.
func (r *Table) SetLocation(c *stamp.Copy, l Location) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if !c.Gone() {
		r.locations[c] = l
	}
}

// LocationOf returns what SetLocation has recorded.
func (r *Table) LocationOf(c *stamp.Copy) Location {
	r.mu.Lock()
	defer r.mu.Unlock()
	if l, ok := r.locations[c]; ok {
		return l
	}
	return Location{Near: unknownOffset}
}

// find passes what a search has found to the core. held has the records of the found batch, and c begins after
// the first few of them. If that batch was joined, it also settles c's other parts. The caller holds mu.
func (r *Table) find(t *stamp.Table, c *stamp.Copy, held []stamp.Record, found kafkalog.Found) {
	before := found.Before
	settle := func(part *stamp.Copy, held []stamp.Record, at int32) {
		t.Find(part, held, found.Offset+int64(at))
		if found.IsUncommitted {
			t.OnlyAtLeader(part)
		}
	}
	own, isChained := r.locations[c]
	if isChained && held == nil && c.State == stamp.Taken { // its other parts would search in vain, too
		for part := range r.siblingsOf(c, own.Before) {
			if part.State == stamp.Taken {
				t.Find(part, nil, unknownOffset)
			}
		}
	}
	if !isChained || before == 0 && len(held) <= len(c.Records) || int(before) >= len(held) {
		settle(c, held, 0)
		return
	}
	for part, l := range r.siblingsOf(c, before) {
		if end := int(l.Before) + len(part.Records); (part.State == stamp.Unknown || part.State == stamp.Taken) && end <= len(held) {
			settle(part, held[l.Before:end], l.Before)
		}
	}
	settle(c, held[before:], before)
}

// siblingsOf yields the other open parts of a joined batch, in which so many records come before c. The caller holds mu.
func (r *Table) siblingsOf(c *stamp.Copy, before int32) iter.Seq2[*stamp.Copy, Location] {
	first := sequence.Add(c.Slot.First, -before)
	return func(yield func(*stamp.Copy, Location) bool) {
		for part, l := range r.locations {
			slot := part.Slot
			isSibling := part.Place == c.Place && slot.ProducerID == c.Slot.ProducerID && slot.Epoch == c.Slot.Epoch && sequence.Add(slot.First, -l.Before) == first
			if isSibling && part != c && part.Records != nil && !yield(part, l) {
				return
			}
		}
	}
}

// MayFinish reports whether a copy is open and in doubt, and no retry has written only some of its records.
func (r *Table) MayFinish(c *stamp.Copy) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return !mayNotFinish(c)
}

func mayNotFinish(c *stamp.Copy) bool { return c.Gone() || c.State != stamp.Unknown || c.Partly() }

// BeginFinish reports whether a writer may send some copies again. If so, the batches of their place wait until
// EndFinish is called for each copy. A retry in one of the slots would make the writer's result mean something else.
func (r *Table) BeginFinish(at stamp.Place, all []*stamp.Copy) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	if slices.ContainsFunc(all, mayNotFinish) {
		return false
	}
	r.finishing[at] += len(all)
	return true
}

// EndFinish is called after the writer's result for a copy is recorded.
func (r *Table) EndFinish(at stamp.Place) {
	r.change(func(*stamp.Table) {
		r.finishing[at]--
		if r.finishing[at] == 0 {
			delete(r.finishing, at)
		}
	})
}

// Finished records what has become of a copy that a writer has sent again: Stored at an offset, or Taken if the
// log can't be read.
func (r *Table) Finished(c *stamp.Copy, state stamp.State, offset int64) {
	r.change(func(t *stamp.Table) {
		if state == stamp.Taken {
			c.Searches = MaxSearches
		}
		t.Learn(c, state, offset)
	})
}

// Lost records that the log lacks some copies, and that no write can still store them. It leaves those alone that a retry
// has begun to write meanwhile.
func (r *Table) Lost(all []*stamp.Copy) {
	r.change(func(t *stamp.Table) {
		for _, c := range all {
			if !mayNotFinish(c) {
				t.Close(c)
			}
		}
	})
}

// Unstamped records that nothing is stored under a batch's stamp, and prepares the batch for another.
func (r *Table) Unstamped(b *Batch) {
	r.Refused(b)
	b.Batch = stamp.Batch{Place: b.Place, Claims: b.Claims}
}

// StillOpen removes the copies from a list that have ended.
func (r *Table) StillOpen(all []*stamp.Copy) []*stamp.Copy {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.DeleteFunc(all, (*stamp.Copy).Gone)
}
