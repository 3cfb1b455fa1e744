package replay

import (
	"cmp"
	"slices"
)

// Barrier says where the old records of one record key lie in a partition. The zero Barrier stands for none.
//
// An old record opens the barrier before it is written, and closes it once its offset is known. The opening must be with the
// ids before the client gets its success. The closing may come later or never: an open barrier only causes duplicates. So after
// an error or a kill, the record key's next repeat may be stored again.
//
// A value with a new id ends the barrier: the record key then has its newest value, whichever repeat is skipped. Otherwise a busy
// key's late repeats would renew its barrier for ever. That news may come later or never, too.
type Barrier struct {
	End   int64  // the old records whose offsets are known lie before it
	Last  ID     // the id of the last of them, if it has one
	Newer int64  // a value with a new id lies just before it
	Open  uint64 // the token of the batch that has opened it last; 0 once that batch has closed it
	By    Stamp  // the stamp of the record that has opened it last

	// Only the process that has closed it knows these.
	closed uint64 // its token
	slot   uint64 // the slot in which Last was pending, or 0
}

// Change opens or closes a barrier.
type Change struct {
	RecordKey  uint64
	Token      uint64
	By         Stamp // for an opening
	Closes     bool
	End, Newer int64 // for a closing
	Last       ID

	slot uint64
}

// With returns a barrier after a change. The closings of different processes may come in any order.
func (m Barrier) With(c Change) Barrier {
	if !c.Closes {
		if m.Open = c.Token; !c.By.isBefore(m.By) { // a retry does not turn it back
			m.By = c.By
		}
		return m
	}
	if m.Open == c.Token {
		m.Open, m.closed = 0, c.Token
	}
	if c.End >= m.End {
		m.End, m.Last, m.slot = c.End, c.Last, c.slot
	}
	m.Newer = max(m.Newer, c.Newer)
	return m
}

// IsLive reports whether an old record may be the last one of its record key. If End equals Newer, the "new" value is the last old
// record itself: the topic does not show how a record was written, so filling takes each first copy of an id for a new value.
func (m Barrier) IsLive() bool { return m.Open != 0 || m.End > 0 && m.End >= m.Newer }

// Merge returns a shared store's barrier, with the closings that may still be on their way there. own has only the changes of
// this process.
func Merge(shared, own Barrier) Barrier {
	if shared == (Barrier{}) {
		return own
	}
	if shared.Open == own.closed {
		shared.Open = 0
	}
	if own.End >= shared.End {
		shared.End, shared.Last, shared.slot = own.End, own.Last, own.slot
	}
	shared.Newer = max(shared.Newer, own.Newer)
	return shared
}

// IsRetriedTombstone reports whether a record without an id is known. Only an idempotent producer's retry can be.
func (r *Record) IsRetriedTombstone() bool { return r.IsOldWithoutID && r.State != New }

// followsOld reports whether record i is a repeat, and an old record is stored after it.
//
// The invariant: a repeat is skipped only if that leaves its record key with the value that was sent last. So its earlier
// copy must lie after all old records of that key, or a new value must follow these. An open barrier does not say where its old
// record lies, so it counts as after every copy. The answer errs towards true, which costs only a duplicate.
//
// The last old record is an earlier one of this batch, if there is one. Otherwise the barrier stands for it.
func (f *Findings) followsOld(i int, inBatch *lookAhead) (_ Cause, isAgain bool) {
	r, at := &f.batch.Records[i], f.stampOf(i)
	// old means something only if isInBatch is set.
	index, isInBatch := f.old[r.RecordKey]
	old := &f.batch.Records[index]
	if r.IsOldWithoutID { // its retry is skipped, unless an earlier record of the batch lands after it
		return AfterTombstone, r.State == Stored && isInBatch && (!old.IsOldWithoutID || old.State != Stored || r.From < old.From)
	}
	// A new record is written anyway. And the place of a repeat does not matter if the batch deletes its record key later.
	if !inBatch.isKnown(i) || inBatch.isDeletedLater(i) {
		return 0, false
	}
	m := &r.Barrier
	// An idempotent producer's retry is no repeat. If it was first sent before the old record, it belongs before that. If it
	// was sent after it, and is pending in the same slot, it lands after it.
	isRetry := at.isBefore(m.By) || m.By.isBefore(at) && r.Slot != 0 && r.Slot == m.slot
	_, isEnding := f.ending[r.RecordKey]
	switch {
	// The record key has no old record.
	case !isInBatch && m.Open == 0 && m.End == 0:
		return 0, false
	case r.State != Pending && (isEnding || !isInBatch && !m.IsLive()): // a pending id can still land after the new value
		return 0, false
	// The last old record has no id. A copy that may lie before it is stored again.
	case !isInBatch && m.Last == ID{}:
		return AfterTombstone, r.State != New && !isRetry && (m.Open != 0 || r.From < m.End)
	case !isInBatch: // a pending id would go into its old slot, even if a copy without an id is the last old record
		return AfterOldValue, r.State != New && !isRetry && (m.Open != 0 || r.From < m.End && (r.ID != m.Last || r.State == Pending))
	// That tombstone keeps the place of its first attempt. So the repeat is skipped if its copy surely lies after that.
	case old.IsRetriedTombstone():
		isAfter := r.Slot != 0 && r.Slot == old.Slot || old.State == Stored && old.From != NoOffset && r.From > old.From
		mayHaveCopy := old.Rewrites != nil && old.Rewrites.Open != 0 // an attempt that has failed may have stored it again
		return AfterTombstone, r.State != New && !isRetry && (!isAfter || mayHaveCopy)
	}
	// The batch is about to write the old record, which then lies after every copy. Only its own repeat may be skipped.
	cause := AfterOldValue
	if old.IsOldWithoutID {
		cause = AfterTombstone
	}
	return cause, r.ID != old.ID
}

// noteRecord records what record i does to its barrier.
func (f *Findings) noteRecord(i int, isOld, isKnown bool) {
	r := &f.batch.Records[i]
	_, hasOld := f.old[r.RecordKey]
	switch {
	case isOld:
		put(&f.old, r.RecordKey, i)
		delete(f.ending, r.RecordKey)
	case !isKnown && r.ID != ID{} && (hasOld || r.Barrier.IsLive()):
		put(&f.ending, r.RecordKey, i)
	}
}

func put(m *map[uint64]int, recordKey uint64, i int) {
	if *m == nil {
		*m = make(map[uint64]int)
	}
	(*m)[recordKey] = i
}

// EarlyOpenings returns the openings for a batch's tombstones. They don't depend on its ids, so they can be sent while these
// are looked up. The caller must put their token into the Batch for FindRepeats.
func (m *Memory) EarlyOpenings(b Batch) []Change {
	m.count++
	f := Findings{batch: b, token: m.count}
	for i, r := range b.Records {
		if r.IsOldWithoutID && r.RecordKey != 0 {
			put(&f.old, r.RecordKey, i)
		}
	}
	return f.Openings()
}

// Openings returns the changes that must be made when the batch is written, except the early ones.
func (f *Findings) Openings() []Change { return f.openings(f.batch.Token == 0) }

// Reopenings returns the changes for a batch that has failed after a write. No closing will say where its old records lie, and
// other batches may have closed its barriers meanwhile. Such closings may still come, so these changes have a new token.
func (m *Memory) Reopenings(f *Findings) []Change {
	m.count++
	f.token = m.count
	return f.openings(true)
}

// LateClosing returns the change for an old record of a failed batch that has landed at an offset after all.
func (m *Memory) LateClosing(recordKey uint64, offset int64) Change {
	m.count++
	return Change{RecordKey: recordKey, Token: m.count, Closes: true, End: offset + 1}
}

func (f *Findings) openings(withTombstones bool) []Change {
	all := f.openRewrites()
	for recordKey, i := range f.old {
		if withTombstones || !f.batch.Records[i].IsOldWithoutID {
			all = append(all, Change{RecordKey: recordKey, Token: f.token, By: f.stampOf(i)})
		}
	}
	return sorted(all)
}

func (f *Findings) closings(w Written) []Change {
	all := f.closeRewrites(w)
	for recordKey, i := range f.old {
		r := &f.batch.Records[i]
		c := Change{RecordKey: recordKey, Token: f.token, Closes: true, End: w.endOf(i), Last: r.ID, slot: r.Slot}
		if r.IsOldWithoutID {
			c.Last = ID{}
		}
		if n, isEnded := f.ending[recordKey]; isEnded {
			c.Newer = w.OffsetOf(n) + 1
		}
		if c.End > 0 {
			all = append(all, c)
		}
	}
	for recordKey, i := range f.ending {
		// If the barrier is open, its batch may have failed. Otherwise that batch's own closing or reopening follows.
		if _, isOld := f.old[recordKey]; !isOld && w.OffsetOf(i) != NoOffset {
			all = append(all, Change{RecordKey: recordKey, Token: f.batch.Records[i].Barrier.Open, Closes: true, Newer: w.OffsetOf(i) + 1})
		}
	}
	return sorted(all)
}

func sorted(all []Change) []Change {
	slices.SortFunc(all, func(a, b Change) int { return cmp.Compare(a.RecordKey, b.RecordKey) })
	return all
}
