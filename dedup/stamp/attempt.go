package stamp

import "slices"

// Some copies are Taken from the start, since other writers share their slot, and rely on the size of the batch in it.
// A retry may not write its own records there. But if the first attempt has got no response, an empty slot proves
// nothing: the attempt may still arrive, and the retry would be a second copy.
//
// So the table keeps the bytes of that attempt. A retry that finds the slot empty sends them again, which is the same as
// their late arrival. After that the slot is full, and a search is final.
//
// Only a retry that has all records of the attempt may do so. The client has been told that the others have failed. They may
// have newer values by now, from any client and any Oncegate. Without an attempt, an empty slot counts as final. That risks a
// duplicate, but no loss.

// RecordBytes is the memory that an open record takes, with its share of the maps. It is the unit of the table's limit.
const RecordBytes = 200

// attempt is a whole batch with its stamp, which may still be on its way to a broker.
type attempt struct {
	copy     *Copy // it has all records of the batch; the attempt ends with it
	batch    []byte
	failedAt int64
}

func (a attempt) size() int { return 1 + len(a.batch)/RecordBytes }

// KeepAttempt records that a batch with just the records of c has got no response. It owns batch from now on. It keeps
// nothing if the table would grow beyond limit.
func (t *Table) KeepAttempt(c *Copy, batch []byte, now int64, limit int) {
	a := attempt{c, batch, now}
	if c.gone {
		return
	}
	t.dropAttempt(c.Place)
	if t.size+a.size() <= limit {
		t.attempts[c.Place] = a
		t.size += a.size()
	}
}

// TakeAttempt is called instead of Find if the log shows nothing in the slot of c. If it returns a batch, send that, and
// submit the retry again. If that write gets no response either, pass the batch back to KeepAttempt.
func (t *Table) TakeAttempt(c *Copy, retry []Record) []byte {
	a := t.attempts[c.Place]
	if a.copy != c || c.State != Taken {
		return nil
	}
	claims, _, _ := t.places[c.Place].match(retry, false)
	if others := func(claim Claim) bool { return claim.Copy != c }; len(slices.DeleteFunc(claims, others)) < len(c.Records) {
		return nil
	}
	t.dropAttempt(c.Place)
	return a.batch
}

// SweepAttempts drops the attempts that have failed before the given time, and others while the table is above limit.
// Call it before Sweep, since a receipt prevents more duplicates than an attempt does.
func (t *Table) SweepAttempts(before int64, limit int) {
	for at, a := range t.attempts {
		if a.failedAt < before || t.size > limit {
			t.dropAttempt(at)
		}
	}
}

func (t *Table) dropAttempt(at Place) {
	if a, ok := t.attempts[at]; ok {
		t.size -= a.size()
		delete(t.attempts, at)
	}
}
