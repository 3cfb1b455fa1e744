package replay

// A record is unresolved if the log can't show whether its first attempt is stored: the user may not read, or compaction
// may have removed it. The batch frees its id, so it looks new. But it is old.

// ShortID is half as long as an ID, so that a store can keep it among its ids. A collision only causes a duplicate.
type ShortID uint64

// Short returns an id's ShortID.
func Short(id ID) ShortID { return ShortID(id[0] ^ id[1]) }

// NoteUnresolved records that an id is free again, although its record may be stored.
func (m *Memory) NoteUnresolved(id ShortID) { m.unresolved.Put(id, struct{}{}) }

// FindAfterUnresolved is FindRepeats for a batch in which some records have just become unresolved. It finds only the
// repeats that follow those. The result replaces earlier, which is that of FindRepeats, or nil.
func (m *Memory) FindAfterUnresolved(earlier *Findings, b Batch) *Findings {
	affected := make(map[uint64]bool)
	for i := range b.Records {
		r := &b.Records[i]
		if r.State == New && m.unresolved.Has(Short(r.ID)) {
			affected[r.RecordKey] = true
		}
		if !affected[r.RecordKey] {
			r.RecordKey = 0
		}
	}
	b.Sender = 0 // FindRepeats has made the entries of values
	found := m.FindRepeats(b)
	if earlier == nil {
		return found
	}
	earlier.Again = found.Again
	for _, one := range found.writes {
		r, now := &earlier.batch.Records[one.index], &b.Records[one.index]
		r.RecordKey = now.RecordKey // earlier may have ignored it
		if now.State != New {
			r.State = now.State
		}
	}
	earlier.addWrites(found.writes)
	for recordKey, i := range found.old {
		put(&earlier.old, recordKey, max(i, earlier.old[recordKey]))
		delete(earlier.ending, recordKey)
	}
	for recordKey, i := range found.rewritten {
		put(&earlier.rewritten, recordKey, max(i, earlier.rewritten[recordKey]))
		earlier.batch.Records[i].Slot = 0 // it lands after what is still pending there
	}
	return earlier
}
