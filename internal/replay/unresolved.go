package replay

// A record is unresolved if the log can't show whether its first attempt is stored: the user may not read, or compaction
// may have removed it. It is stored again, like a record without an id. So it gets the same kind of entry as a tombstone.
// But it is known where its first attempt would lie, and the repeats of records before that place are still skipped.

// NoteUnresolved records that an id is free again, although a copy may lie at the offset from or after it.
func (m *Memory) NoteUnresolved(id ID, from int64) {
	if earlier, ok := m.unresolved.Get(id); ok {
		from = min(from, earlier)
	}
	m.unresolved.Put(id, from)
}

// FindAfterUnresolved is FindRepeats for a batch in which some records have just become unresolved. It finds only the
// repeats that follow those. The result replaces earlier, which is that of FindRepeats, or nil.
func (m *Memory) FindAfterUnresolved(earlier *Findings, b Batch) *Findings {
	affected := make(map[uint64]bool)
	for i := range b.Records {
		r := &b.Records[i]
		if r.State == New && m.unresolved.Has(r.ID) {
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
	for recordKey, number := range found.Ends {
		earlier.addEnd(recordKey, number)
	}
	return earlier
}

// enterUnresolved makes the entry for record i, which is unresolved and about to be written.
func (m *Memory) enterUnresolved(f *Findings, i int) {
	r := &f.batch.Records[i]
	key := entryKey{recordKey: r.RecordKey}
	entry := tombstone{number: f.numberOf(i), by: f.stampOf(i), cause: AfterUnresolved, last: r.ID}
	entry.from, _ = m.unresolved.Get(r.ID)
	if before, hasEntry := m.tombstones.get(key); hasEntry {
		entry.from = min(entry.from, before.from)
	}
	m.tombstones.put(key, f.batch.Partition, entry.number, entry)
}

// checkAfterUnresolved reports whether the repeat i must be stored again because of an unresolved record's entry.
func (m *Memory) checkAfterUnresolved(f *Findings, i int, entry tombstone) (isAgain bool) {
	r := &f.batch.Records[i]
	// Within a batch, the sender's order counts: the unresolved copy may itself have been a second one.
	isOlder := entry.number < f.number && r.State == Stored && r.From != NoOffset && r.From < entry.from
	if isOlder || r.ID == entry.last || f.stampOf(i).isUpTo(entry.by) {
		return false
	}
	entry.last = ID{}
	m.tombstones.replace(entryKey{recordKey: r.RecordKey}, entry)
	return true
}
