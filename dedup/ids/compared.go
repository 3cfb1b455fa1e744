package ids

import "github.com/oncegate/oncegate/dedup/compared"

// A rule may compare only some parts of a record. Its LongSum is then a compared.Digest, and its Sum is 0. A release that knows
// no such digests takes the Sum of 0 for unknown content.

const exactBit = compared.ExactBit

func (f LongSum) head() uint16 { return uint16(f[0])<<8 | uint16(f[1]) }

// isComparable reports whether the record's digest is about the same parts as that of a stored record.
func (r *Record) isComparable(with Place) bool {
	own := compared.CoverageOf(r.Sum, r.LongSum)
	return own != compared.Nothing && own == compared.CoverageOf(with.Sum, with.LongSum)
}

// NeedsOriginal reports whether an entry lacks digests that the record's rule would have given it. A rule without a LongSum
// keeps no digest across a restart, so it does not miss one.
func (r *Record) NeedsOriginal(entry Place) bool {
	if r.LongSum == (LongSum{}) {
		return r.Sum != 0 && entry.Sum == 0 && entry.LongSum != LongSum{}
	}
	return !r.isComparable(entry) || entry.LongSum == LongSum{} && r.Sum == entry.Sum
}

// Redigest makes stored ids comparable that have the digests of another rule, or none. It calls original for each record of
// the batch that has such an id. If that knows the stored record's digests under the batch's rule, the table keeps them.
func (t *Table) Redigest(batch []Record, original func(r *Record, entry Place) (sum uint16, longSum LongSum, isKnown bool)) {
	for i := range batch {
		t.memory.warmToFind(toWarm(i, batch[i:]))
		r := &batch[i]
		// The memory may have several copies of an id. If one turns out to differ, the next is asked for.
		for r.ID != (ID{}) && (r.Sum != 0 || r.LongSum != LongSum{}) {
			at, isStored := t.original(r)
			if !isStored || !r.NeedsOriginal(at) {
				break
			}
			var isKnown bool
			at.Sum, at.LongSum, isKnown = original(r, at)
			if !isKnown || r.NeedsOriginal(at) {
				break
			}
			if t.memory != nil {
				t.memory.setDigests(r.ID, at)
			} else {
				t.stored.setDigests(r.ID, at)
			}
		}
	}
}

// setDigests changes the entries of an id that have the partition and the offset of at.
func (m *Memory) setDigests(id ID, at Place) {
	if m.longSums == nil {
		m.longSums = make([]LongSum, len(m.entries))
	}
	for n := m.chain(&id); n != 0; n = m.entries[n].older {
		if e := &m.entries[n]; e.id == id && e.partition == at.Partition && e.place().Offset == at.Offset {
			e.set(&id, at.Partition, at.Offset, at.Sum, e.older)
			m.longSums[n] = at.LongSum
		}
	}
}

// setDigests changes the newest entry of an id.
func (w *Window) setDigests(id ID, at Place) {
	if w.longSums == nil {
		w.longSums = make([]LongSum, len(w.entries))
	}
	_, number := w.Newest(id)
	i := number % uint64(len(w.entries))
	w.entries[i].set(&id, at.Partition, at.Offset, at.Sum, w.entries[i].older)
	w.longSums[i] = at.LongSum
}
