package replay

// A job fails in part, and runs again. If its earlier value had failed and its later one was stored, the second run stores
// the first, and the second is skipped. Without the precaution, the record key then ends with the earlier value. But a late
// repeat looks the same. So Oncegate only counts the skipped repeats that lie before their sender's first value for that key.

// notStoredYet stands for the offset of a sender's first value while it is in flight.
const notStoredYet = 1<<63 - 1

// watchOvertaken is called for a record that is not stored again.
func (m *Memory) watchOvertaken(f *Findings, i int) {
	r := &f.batch.Records[i]
	if f.batch.Sender == 0 || r.Deletes {
		return
	}
	key := entryKey{r.RecordKey, f.batch.Sender}
	first, hasWritten := m.firsts.Get(key)
	switch {
	case r.State != Stored && !hasWritten:
		m.firsts.Put(key, notStoredYet)
	case r.State == Stored && hasWritten && r.From != NoOffset && r.From < first:
		f.Overtaken++
	}
}

// storeFirsts records the offsets of the values that are their sender's first for a record key.
func (m *Memory) storeFirsts(f *Findings, w Written) {
	for i, r := range f.batch.Records {
		key := entryKey{r.RecordKey, f.batch.Sender}
		if first, _ := m.firsts.Get(key); first == notStoredYet && r.State != Stored {
			m.firsts.Put(key, w.OffsetOf(i))
		}
	}
}
