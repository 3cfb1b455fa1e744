package replay

// A value with a new id may be an old one, whose id was forgotten or whose first attempt has failed. If a program sends
// "v1, v2" again, and only v2 is recognised, a compacted topic would end with v1. So v2 is stored again, too, unless it lies after
// v1 already. A client's retry is not a replay: it only completes what its first attempt has begun. So the Memory knows
// which records got no success.
//
// A sender is one instance of an idempotent producer, or else one connection. Its repeats are still skipped if it has stored
// nothing for their record key. So the second run of a job whose ids are all known is skipped as a whole. But an earlier run
// may have stored v1 after v2, and ended there. So a repeat is also stored if it lies before the sender's last skipped one.

// value is the entry for a record key for which a sender has written a value that may be an old one.
type value struct {
	last    ID     // of the last new value; zero if a repeat was stored after it
	by      Stamp  // of the last new value
	end     int64  // all that the sender has written for the record key lies before this offset
	writing uint64 // the number of the last such record, if end does not include it yet
	again   uint64 // the number of the last repeat that was stored again

	// A pending value is new if its slot turns out to be empty.
	pending uint64 // the number of the last one, if end does not include it yet
	slot    uint64 // the slot of the last one
}

// attempt is a record for which its sender got no success.
type attempt struct {
	sender uint64
	id     ID
}

// checkValues reports whether record i must be stored again because of an earlier value of its sender. isWritten
// says that it is a repeat which may be stored again for another reason.
func (m *Memory) checkValues(f *Findings, i int, isWritten bool, inBatch *lookAhead) (_ Cause, isAgain bool) {
	b, r := &f.batch, &f.batch.Records[i]
	if b.Sender == 0 || b.NoPrecaution || r.IsOldWithoutID {
		return 0, false
	}
	key, number, at := entryKey{r.RecordKey, b.Sender}, f.numberOf(i), f.stampOf(i)
	entry, hasEntry := m.values.get(key)
	if !hasEntry {
		entry.by.ProducerID = -1
	}
	failedAs, hasFailed := m.failed.Get(attempt{b.Sender, r.ID})
	isRetry := (hasFailed && failedAs > entry.again) || at.isUpTo(entry.by)
	skippedAt, _ := m.skipped.Get(key)
	cause := AfterNewValue
	switch {
	case !inBatch.isKnown(i), isRetry && r.State == Pending:
		if !at.isUpTo(entry.by) {
			entry.by = at
		}
		entry.last, entry.slot = r.ID, 0
		entry.writing = number
		m.values.put(key, b.Partition, number, entry)
		return 0, false
	case isRetry, hasEntry && r.ID == entry.last:
		return 0, false
	case hasEntry && entry.writing != 0:
	case hasEntry && (entry.pending != 0 || r.From < entry.end) && (r.Slot == 0 || r.Slot != entry.slot):
	case hasEntry && isWritten:
	case !hasEntry && r.State != New && m.values.mayHaveForgotten(scope{b.Partition, b.Sender}, r.From):
		cause = NoRoom
	case !hasEntry && r.State == Stored && r.From != NoOffset && r.From < skippedAt: // the topic has the two in the other order
	default:
		if r.State == Stored {
			m.skipped.Put(key, r.From)
		}
		if r.State == Pending { // the record may be the retry of a new value, over another connection
			entry.last, entry.by, entry.pending, entry.slot = r.ID, at, number, r.Slot
			m.values.put(key, b.Partition, number, entry)
		}
		return 0, false
	}
	entry.last, entry.slot = ID{}, 0
	entry.writing = number
	entry.again = number
	m.values.put(key, b.Partition, number, entry)
	return cause, true
}

// storeValues updates the entries of values after a batch is stored.
func (m *Memory) storeValues(f *Findings, w Written) {
	b, end := &f.batch, w.End
	if b.Sender == 0 {
		return
	}
	for i, r := range b.Records {
		key := entryKey{r.RecordKey, b.Sender}
		m.failed.Delete(attempt{b.Sender, r.ID})
		if end != NoOffset {
			m.settleFailed(b, r, end)
		}
		entry, hasEntry := m.values.get(key)
		if hasEntry && entry.pending == f.numberOf(i) && w.endOf(i) != NoOffset {
			entry.end, entry.pending = max(entry.end, w.endOf(i)), 0
			m.values.replace(key, entry)
		}
		if hasEntry && entry.writing == f.numberOf(i) && end != NoOffset {
			entry.end = max(entry.end, end, r.From)
			entry.writing, entry.pending = 0, 0
			m.values.replace(key, entry)
		}
	}
}

// settleFailed completes the entry that a failed attempt of record r has left for another sender. A client may
// retry over another connection. Without this, the first connection's entry would never learn where r lies.
func (m *Memory) settleFailed(b *Batch, r Record, end int64) {
	first, isUnsettled := m.unsettled.Get(r.ID)
	if !isUnsettled || first.partition != b.Partition {
		return
	}
	m.unsettled.Delete(r.ID)
	key := entryKey{r.RecordKey, first.sender}
	entry, hasEntry := m.values.get(key)
	if first.sender != b.Sender && hasEntry && entry.last == r.ID {
		entry.end = max(entry.end, end, r.From)
		entry.writing = 0
		m.values.replace(key, entry)
	}
}

// Failed records that the client of a batch gets no success.
func (m *Memory) Failed(f *Findings) {
	b := &f.batch
	if b.Sender == 0 {
		return
	}
	for i, r := range b.Records {
		if r.RecordKey == 0 || r.ID == (ID{}) {
			continue
		}
		m.failed.Put(attempt{b.Sender, r.ID}, f.numberOf(i))
		if entry, _ := m.values.get(entryKey{r.RecordKey, b.Sender}); entry.writing == f.numberOf(i) {
			m.unsettled.Put(r.ID, scope{b.Partition, b.Sender})
		}
	}
	for _, again := range f.Again { // the repeat's retry must be stored again, too
		m.failed.Delete(attempt{b.Sender, b.Records[again.Index].ID})
	}
}
