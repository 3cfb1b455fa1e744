package replay

import "slices"

// A tombstone never has an id under a rule that reads the value. So it is stored each time that it comes. If a
// program sends "tombstone, value" again, and the value were skipped, the record key would stay deleted.

// tombstone marks a record key that has had no new value since a record without an id.
type tombstone struct {
	number    uint64
	by        Stamp
	cause     Cause
	newValues []ID // ids of new values in flight; their retries don't count as repeats
}

// maxNewValues is the number of new values for one record key whose retries are recognised.
const maxNewValues = 8

// IsDeleted reports whether a record key has had no new value since a record without an id.
func (m *Memory) IsDeleted(key uint64) bool {
	_, ok := m.tombstones.get(row{key: key})
	return ok
}

// passTombstones reports whether record i must be stored again because of a record without an id.
func (m *Memory) passTombstones(p *Passed, i int, inBatch *lookAhead) (_ Again, is bool) {
	r, partition := &p.batch.Records[i], p.batch.Partition
	of := row{key: r.Row}
	last, isMarked := m.tombstones.get(of)
	switch {
	case isMarked && p.stampOf(i).isBefore(last.by):
		return Again{}, false
	case r.Deletes:
		if !inBatch.isKnown(i) { // an idempotent producer's retry is known by its sequence
			m.tombstones.put(of, partition, p.numberOf(i), tombstone{number: p.numberOf(i), by: p.stampOf(i)})
		}
		return Again{}, false
	case r.ID == ID{}, isMarked && p.Ends[r.Row] == last.number:
		return Again{}, false
	case !isMarked:
		if r.State == New || !m.tombstones.mayHaveForgotten(scope{partition: partition}, r.From) {
			return Again{}, false
		}
		last = tombstone{number: p.numberOf(i), by: p.stampOf(i), cause: NoRoom} // the later values must follow
		m.tombstones.put(of, partition, p.numberOf(i), last)
	}
	isNew := !inBatch.isKnown(i)
	if isNew {
		last.newValues = append(last.newValues[max(0, len(last.newValues)-maxNewValues+1):], r.ID)
		m.tombstones.replace(of, last)
	}
	if slices.Contains(last.newValues, r.ID) {
		if p.Ends == nil {
			p.Ends = make(map[uint64]uint64)
		}
		p.Ends[r.Row] = last.number
		return Again{}, false
	}
	return Again{Index: i, Cause: last.cause, Tombstone: last.number}, !inBatch.isDeletedLater(i)
}

// EndTombstones records that the new values of Passed.Ends are stored.
func (m *Memory) EndTombstones(ends map[uint64]uint64) {
	for key, number := range ends {
		if last, _ := m.tombstones.get(row{key: key}); last.number == number {
			m.tombstones.remove(row{key: key})
		}
	}
}
