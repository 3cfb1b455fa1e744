package stamp

// Some copies are Taken from the start, since other writers share their slot, and rely on the size of the batch in it.
// A retry may not write its own records there. But if the first attempt has got no response, an empty slot proves
// nothing: the attempt may still arrive, and the retry would be a second copy.
//
// So the table keeps the bytes of that attempt. A retry that finds the slot empty sends them again, which is the same as
// their late arrival. After that the slot is full, and a search is final.
//
// The attempt may have joined several batches, and the client may have retried only one of them. The others must not
// land behind anything newer. So the attempt is dropped once its client writes to the partition, or has been away for
// too long. Without an attempt, an empty slot counts as final. That risks a duplicate, but no loss.

// RecordBytes is the memory that an open record takes, with its share of the maps. It is the unit of the table's limit.
const RecordBytes = 200

// attempt is a whole batch with its stamp, which may still be on its way to a broker.
type attempt struct {
	part     *Copy // one of the copies in it; the attempt ends with it
	batch    []byte
	failedAt int64
}

func (a attempt) size() int { return 1 + len(a.batch)/RecordBytes }

// KeepAttempt records that a batch with the records of c has got no response. It owns batch from now on. It keeps
// nothing if the client has written since c was opened, or if the table would grow beyond limit.
func (t *Table) KeepAttempt(c *Copy, batch []byte, now int64, limit int) {
	a := attempt{c, batch, now}
	if c.gone || c.writesBefore != t.places[c.Place].writes {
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
func (t *Table) TakeAttempt(c *Copy) []byte {
	a, ok := t.attempts[c.Place]
	if !ok || c.gone || c.State != Taken || a.part.Slot.ProducerID != c.Slot.ProducerID || a.part.Slot.Epoch != c.Slot.Epoch {
		return nil
	}
	t.dropAttempt(c.Place)
	return a.batch
}

// Overtake records that a client's batch is about to be written into a new slot.
func (t *Table) Overtake(at Place) {
	if p := t.places[at]; p != nil {
		p.writes++
		t.dropAttempt(at)
	}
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
