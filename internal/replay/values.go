package replay

// While Oncegate may have forgotten ids, a value with a new id may be an old one. If a program sends "v1, v2" again,
// and only v2 is recognised, a compacted topic would end with v1. So v2 is stored again, too, unless it lies after
// v1 already. A client's retry is not a replay: it only completes what its first attempt has begun.

// value marks a record key for which a sender has written a value that may be an old one.
type value struct {
	last    ID     // of the last new value; zero if a repeat was stored after it
	by      Stamp  // of the last new value
	end     int64  // all that the sender has written for the record key lies before this offset
	writing uint64 // the number of the last such record, if end does not include it yet
	again   uint64 // the number of the last repeat that was stored again
}

// attempt is a record for which its sender got no success.
type attempt struct {
	sender uint64
	id     ID
}

// passValues reports whether record i must be stored again because of an earlier value of its sender. isWritten
// says that it is a repeat which may be stored again for another reason.
func (m *Memory) passValues(p *Passed, i int, isWritten bool, inBatch *lookAhead) (_ Cause, is bool) {
	b, r := &p.batch, &p.batch.Records[i]
	if b.Sender == 0 || r.Deletes {
		return 0, false
	}
	of, number, at := row{r.Row, b.Sender}, p.numberOf(i), p.stampOf(i)
	mark, isMarked := m.values.get(of)
	if !isMarked {
		mark.by.ProducerID = -1
	}
	failedAs, hasFailed := m.failed.Get(attempt{b.Sender, r.ID})
	isRetry := hasFailed && failedAs > mark.again || at.isUpTo(mark.by)
	cause := AfterNewValue
	switch {
	case !inBatch.isKnown(i), isRetry && r.State == Pending:
		if !at.isUpTo(mark.by) {
			mark.by = at
		}
		isUnchecked := r.ID == ID{} // the store is down
		if b.Forgetful || isMarked || isUnchecked {
			mark.last, mark.writing = r.ID, number
			m.values.put(of, b.Partition, number, mark)
		}
		return 0, false
	case isRetry, isMarked && r.ID == mark.last:
		return 0, false
	case isMarked && (mark.writing != 0 || r.From < mark.end):
	case isMarked && isWritten:
	case !isMarked && r.State != New && m.values.mayHaveForgotten(scope{b.Partition, b.Sender}, r.From):
		cause = NoRoom
	default:
		if !isMarked && b.Forgetful && r.State == Pending { // it may be the retry of a new value, over another connection
			m.values.put(of, b.Partition, number, value{last: r.ID, by: at, end: r.From})
		}
		return 0, false
	}
	mark.last, mark.writing, mark.again = ID{}, number, number
	m.values.put(of, b.Partition, number, mark)
	return cause, true
}

// storeValues updates the marks of values after a batch is stored.
func (m *Memory) storeValues(p *Passed, end int64) {
	b := &p.batch
	if b.Sender == 0 {
		return
	}
	for i, r := range b.Records {
		of := row{r.Row, b.Sender}
		m.failed.Delete(attempt{b.Sender, r.ID})
		if end != NoOffset {
			m.settleFailed(b, r, end)
		}
		mark, isMarked := m.values.get(of)
		switch {
		case !isMarked || mark.writing != p.numberOf(i):
		case !b.Forgetful && r.State == New && r.ID != ID{} && r.ID == mark.last: // it is newer than all that is known
			m.values.remove(of)
		case end != NoOffset:
			mark.end, mark.writing = max(mark.end, end, r.From), 0
			m.values.replace(of, mark)
		}
	}
}

// settleFailed completes the mark that a failed attempt of record r has left for another sender. A client may
// retry over another connection. Without this, the first connection's mark would never learn where r lies.
func (m *Memory) settleFailed(b *Batch, r Record, end int64) {
	first, isUnsettled := m.unsettled.Get(r.ID)
	if !isUnsettled || first.partition != b.Partition {
		return
	}
	m.unsettled.Delete(r.ID)
	of := row{r.Row, first.sender}
	mark, isMarked := m.values.get(of)
	if first.sender != b.Sender && isMarked && mark.last == r.ID {
		mark.end, mark.writing = max(mark.end, end, r.From), 0
		m.values.replace(of, mark)
	}
}

// Failed records that the client of a batch gets no success.
func (m *Memory) Failed(p *Passed) {
	b := &p.batch
	if b.Sender == 0 {
		return
	}
	for i, r := range b.Records {
		if r.Row == 0 || r.ID == (ID{}) {
			continue
		}
		m.failed.Put(attempt{b.Sender, r.ID}, p.numberOf(i))
		if mark, _ := m.values.get(row{r.Row, b.Sender}); mark.writing == p.numberOf(i) {
			m.unsettled.Put(r.ID, scope{b.Partition, b.Sender})
		}
	}
	for _, again := range p.Again { // its retry must be stored again, too
		m.failed.Delete(attempt{b.Sender, b.Records[again.Index].ID})
	}
}
