package replay

import "slices"

// Two producers may send the same records at the same time. What FindRepeats has found is then soon outdated:
//
//   - The other producer stores a value that was new, ahead of the old record that precedes it in this batch. That value is
//     now a repeat, and must be stored again.
//   - A repeat is still pending. If it were stored again at once, its first copy could land after newer values. Or that copy
//     never lands, and the id looks new the next time. So the caller first settles its slot; see Defer.
//   - The other producer fills the slot of a pending tombstone with only the values after it.
//
// Hence the caller asks FindRaced before each write of a batch, and after each that was not its last. Both producers may
// store a value again, so it can have more copies than were sent.

// unknownEnd stands for the end of a record that may lie anywhere, or is not written yet.
const unknownEnd = 1<<63 - 1

// write is a record that the batch may have to write: an old one, or one after an old one of its record key.
type write struct {
	index  int
	before int   // the previous write of that record key, or −1
	floor  int64 // it needs a copy from this offset on; 0 if any will do
	cause  Cause
	// isPassed says that it was stored before the batch wrote a later record of its record key. Its offset no longer matters.
	isPassed bool
}

// noteWrite is called for each record that the batch may have to write.
func (f *Findings) noteWrite(i int, isOld bool) {
	recordKey := f.batch.Records[i].RecordKey
	before, follows := f.lastWrite[recordKey]
	one := write{index: i, before: before, cause: AfterOldValue}
	switch {
	case !follows && !isOld:
		return
	case !follows:
		one.before = -1
	case f.batch.Records[f.writes[before].index].IsOldWithoutID:
		one.cause = AfterTombstone
	}
	put(&f.lastWrite, recordKey, len(f.writes))
	f.writes = append(f.writes, one)
}

// addWrites adds records that were not known to be writes.
func (f *Findings) addWrites(more []write) {
	all := append(f.writes, more...)
	slices.SortStableFunc(all, func(a, b write) int { return a.index - b.index })
	f.writes, f.lastWrite = nil, nil
	for n, one := range slices.CompactFunc(all, func(a, b write) bool { return a.index == b.index }) {
		f.noteWrite(one.index, true)
		one.before = f.writes[n].before
		f.writes[n] = one
	}
}

// WritesOld reports whether the batch may have to write an old record.
func (f *Findings) WritesOld() bool { return len(f.writes) > 0 }

// Defer keeps a record key from ending with an old value. A repeat whose first copy is still pending must not be stored again
// yet, since that copy could then land after newer values. So Defer returns only the others of Again, and notes from which offset
// on each pending one is needed. Once its slot is settled, FindRaced returns it if it has landed before that.
func (f *Findings) Defer() (kept []Again) {
	next := 0
	for _, again := range f.Again {
		r := &f.batch.Records[again.Index]
		if r.IsOldWithoutID || r.State != Pending {
			kept = append(kept, again)
			continue
		}
		for f.writes[next].index != again.Index {
			next++
		}
		one := &f.writes[next]
		one.cause = again.Cause
		switch {
		case one.before >= 0: // it only has to follow that one
		case r.Barrier.Open == 0 && (again.Cause == AfterTombstone || again.Cause == AfterOldValue):
			one.floor = r.Barrier.End
		default:
			one.floor = unknownEnd
		}
	}
	return kept
}

// NeedsLogEnd reports whether a deferred repeat has to follow an old record whose offset is not known.
func (f *Findings) NeedsLogEnd() bool {
	return slices.ContainsFunc(f.writes, func(one write) bool { return one.floor == unknownEnd })
}

// NoteLogEnd takes the partition's high watermark, read after FindRepeats. All acknowledged records lie before it.
func (f *Findings) NoteLogEnd(end int64) {
	for n := range f.writes {
		if one := &f.writes[n]; one.floor == unknownEnd {
			one.floor = end
		}
	}
}

// NoteUnreadSlot records that some records, in ascending order, may lie in a slot at an offset. An earlier copy must not
// count as their newest.
func (f *Findings) NoteUnreadSlot(indexes []int, offset int64) {
	for n := range f.writes {
		if _, isThere := slices.BinarySearch(indexes, f.writes[n].index); isThere {
			f.writes[n].floor = max(f.writes[n].floor, offset)
		}
	}
}

// FindRaced returns the records that are stored by now, but too early, and must be stored again. stateOf tells what is known
// of a record's newest copy; its offset is NoOffset unless it is Stored. The caller must make the Openings again.
func (f *Findings) FindRaced(stateOf func(i int) (_ State, offset int64)) (all []Again) {
	if len(f.old) == 0 {
		return nil
	}
	inBatch := lookAhead{records: f.batch.Records}
	isEarly := f.findEarlyTombstones(stateOf, &inBatch)
	ends := make([]int64, len(f.writes)) // each write and those before it lie before this offset
	isStored, isDue := make([]bool, len(f.writes)), make([]bool, len(f.writes))
	for n := range f.writes {
		one := &f.writes[n]
		if one.before >= 0 {
			ends[n] = ends[one.before]
		}
		if isEarly[one.index] {
			one.isPassed = false
		}
		if one.isPassed {
			continue
		}
		floor := max(one.floor, ends[n])
		state, offset := stateOf(one.index)
		switch state {
		case Stored:
			one.floor = 0
		case New: // it keeps its floor, since another batch may have stored it
			f.batch.Records[one.index].Slot = 0 // it lands after what is still pending there
		}
		isRaced := isEarly[one.index] || state == Stored && floor > 0 && offset < floor && !inBatch.isDeletedLater(one.index)
		if isRaced {
			all = append(all, Again{Index: one.index, Cause: one.cause})
			f.noteRaced(one.index)
		}
		if ends[n] = max(ends[n], offset+1); isRaced || offset == NoOffset {
			ends[n] = unknownEnd
		}
		isStored[n] = state == Stored && !isRaced
		isDue[n] = isRaced || state == New && f.batch.Records[one.index].IsOldWithoutID
	}
	f.notePassed(isStored, isDue)
	return all
}

// notePassed sets isPassed. isDue says which writes are still to come, and only from this batch.
func (f *Findings) notePassed(isStored, isDue []bool) {
	for n := len(f.writes) - 1; n >= 0; n-- {
		if before := f.writes[n].before; isDue[n] && before >= 0 {
			isDue[before] = true
			f.writes[before].isPassed = f.writes[before].isPassed || isStored[before]
		}
	}
}

// findEarlyTombstones returns the tombstones that are stored, although an earlier record of their record key is not. Equal
// tombstones go into a slot together, even if the values between them need a later turn. They become writes, and so do the
// records after them.
func (f *Findings) findEarlyTombstones(stateOf func(i int) (State, int64), inBatch *lookAhead) map[int]bool {
	isEarly, hasGap, hasEarly := make(map[int]bool), make(map[uint64]bool), make(map[uint64]bool)
	var more []write
	for i := range f.batch.Records {
		r := &f.batch.Records[i]
		if r.RecordKey != 0 && (r.IsOldWithoutID || inBatch.isDeletedLater(i)) {
			if state, _ := stateOf(i); state != Stored {
				hasGap[r.RecordKey] = true
			} else if r.IsOldWithoutID && hasGap[r.RecordKey] {
				isEarly[i], hasEarly[r.RecordKey] = true, true
			}
		}
		if hasEarly[r.RecordKey] {
			more = append(more, write{index: i, cause: AfterTombstone})
		}
	}
	if more != nil {
		f.addWrites(more)
	}
	return isEarly
}

// noteRaced records that record i is an old one after all.
func (f *Findings) noteRaced(i int) {
	recordKey := f.batch.Records[i].RecordKey
	put(&f.old, recordKey, max(i, f.old[recordKey]))
	put(&f.rewritten, recordKey, max(i, f.rewritten[recordKey]))
	if f.ending[recordKey] <= i {
		delete(f.ending, recordKey)
	}
}
