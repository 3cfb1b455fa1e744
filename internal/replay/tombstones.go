package replay

import "slices"

// A tombstone never has an id under a rule that reads the value. So it is stored each time that it comes. If a
// program sends "tombstone, value" again, and the value were skipped, the record key would stay deleted.

// tombstone is the entry for a record key that has had no new value since a record without an id.
type tombstone struct {
	number    uint64
	by        Stamp
	cause     Cause
	newValues []ID // ids of new values in flight; their retries don't count as repeats

	// These are only for an unresolved record.
	from int64 // its first attempt does not lie before this offset
	last ID    // its id, until a repeat is stored after it
}

// maxNewValues is the number of new values for one record key whose retries are recognised.
const maxNewValues = 8

// IsDeleted reports whether a record key has had no new value since a record without an id.
func (m *Memory) IsDeleted(digest uint64) bool {
	_, ok := m.tombstones.get(entryKey{recordKey: digest})
	return ok
}

// checkTombstones reports whether record i must be stored again because of a record without an id.
func (m *Memory) checkTombstones(f *Findings, i int, inBatch *lookAhead) (_ Again, isAgain bool) {
	r, partition := &f.batch.Records[i], f.batch.Partition
	key := entryKey{recordKey: r.RecordKey}
	last, hasEntry := m.tombstones.get(key)
	switch {
	case hasEntry && f.stampOf(i).isBefore(last.by):
		return Again{}, false
	case r.State == New && m.unresolved.Has(r.ID) && !inBatch.isKnown(i):
		m.enterUnresolved(f, i)
		return Again{}, false
	case r.Deletes && (last.cause != AfterUnresolved || !inBatch.isKnown(i)):
		if !inBatch.isKnown(i) { // an idempotent producer's retry is known by its sequence
			m.tombstones.put(key, partition, f.numberOf(i), tombstone{number: f.numberOf(i), by: f.stampOf(i)})
		}
		return Again{}, false
	case r.ID == ID{}, hasEntry && f.Ends[r.RecordKey] == last.number:
		return Again{}, false
	case !hasEntry:
		if r.State == New || !m.tombstones.mayHaveForgotten(scope{partition: partition}, r.From) {
			return Again{}, false
		}
		last = tombstone{number: f.numberOf(i), by: f.stampOf(i), cause: NoRoom} // the later values must follow
		m.tombstones.put(key, partition, f.numberOf(i), last)
	}
	isNew := !inBatch.isKnown(i)
	if isNew {
		last.newValues = append(last.newValues[max(0, len(last.newValues)-maxNewValues+1):], r.ID)
		m.tombstones.replace(key, last)
	}
	if slices.Contains(last.newValues, r.ID) {
		f.addEnd(r.RecordKey, last.number)
		return Again{}, false
	}
	if last.cause == AfterUnresolved {
		return Again{Index: i, Cause: last.cause}, m.checkAfterUnresolved(f, i, last)
	}
	return Again{Index: i, Cause: last.cause, Tombstone: last.number}, !inBatch.isDeletedLater(i)
}

// addEnd adds an entry to f.Ends.
func (f *Findings) addEnd(recordKey, number uint64) {
	if f.Ends == nil {
		f.Ends = make(map[uint64]uint64)
	}
	f.Ends[recordKey] = number
}

// EndTombstones records that the new values of Findings.Ends are stored.
func (m *Memory) EndTombstones(ends map[uint64]uint64) {
	for digest, number := range ends {
		if last, _ := m.tombstones.get(entryKey{recordKey: digest}); last.number == number {
			m.tombstones.remove(entryKey{recordKey: digest})
		}
	}
}
