package stamp

import "slices"

// Batch holds the state of one client's batch, from its stamp until the client has its response. The zero
// value is a batch of which nothing was sent.
type Batch struct {
	Place  Place
	Link   Link
	Slot   Slot
	Sent   bool  // at least one of its records went upstream
	State  State // what is known of the records that were sent
	Offset int64
	// Claims has an entry for each record, which says whether it is the retry of a copy. It is nil if no
	// record is a retry.
	Claims []Claim
	// Copy is the batch's own open copy. It is nil while the client may still get a success,
	// or has one.
	Copy *Copy

	// LeftEarly is set if its client has closed the connection within ShortestTimeout. It then has seen no failure.
	LeftEarly bool
	// HasPreciseTimes is set if IsPreciseTime was true for an earlier batch of its connection and partition.
	HasPreciseTimes bool

	refused bool // surely not stored
	refill  bool // written into the slot of an older batch
}

// Refill records that all of b is written into the slot of v's copy. v must be a Fill verdict with Whole set.
func (b *Batch) Refill(v Verdict) {
	b.Slot, b.Sent, b.Claims, b.Copy, b.refill = v.Copy.Slot, true, v.Claims, v.Copy, true
}

// Refilled reports whether b was written into the slot of an older batch.
func (b *Batch) Refilled() bool { return b.refill }

// Answer records the state of b after a broker's response, or after the connection to the broker broke.
func (t *Table) Answer(b *Batch, state State, offset int64) {
	b.State, b.Offset = state, offset
	if b.Copy != nil {
		t.answered(b.Copy, state, offset)
	}
}

// Refuse records that b is not stored, and never will be.
func (t *Table) Refuse(b *Batch) {
	b.refused = true
	if b.Copy == nil {
		return
	}
	if b.refill || b.Copy.refilled { // another attempt may have filled the slot
		t.answered(b.Copy, Unknown, -1)
		return
	}
	t.Close(b.Copy)
}

// answered records the outcome of an attempt to write all of a copy's records into its slot. Another attempt
// with only some of the records may be in flight. A failure says nothing about that other attempt, so it is
// then ignored.
func (t *Table) answered(c *Copy, state State, offset int64) {
	if c.refilling != nil && state != Stored {
		return
	}
	c.refilling, c.ambiguous = nil, false
	t.Learn(c, state, offset)
}

// Filled records the outcome of the write that a Fill verdict has asked for. It is for verdicts without Whole.
func (t *Table) Filled(v Verdict, state State, offset int64) {
	if v.tail != nil {
		v.tail.filling = slices.DeleteFunc(v.tail.filling, func(c *Copy) bool { return c == v.Copy })
	}
	written := 0
	for _, one := range v.Claims {
		if one.Copy != nil {
			written++
		}
	}
	if written < len(v.Copy.Records) {
		t.Learn(v.Copy, state, offset)
	} else {
		t.answered(v.Copy, state, offset)
	}
}

// Abandon records that the write of a Fill verdict was not sent after all.
func (t *Table) Abandon(c *Copy) {
	if c.State == OnTheWay {
		t.answered(c, Unknown, -1)
	}
}

// Miss records that b's client surely gets no success for it. The receipts that b has claimed are open again.
// The records of b that were sent become an open copy. If Miss returns true, the caller must pass those
// records to Read.
func (t *Table) Miss(b *Batch, now int64) (unread bool) {
	t.Return(b.Claims)
	noteLink(b.Claims, b.Link)
	if b.LeftEarly {
		t.RequireProof(b.Claims...)
	}
	if !b.Sent || b.refused || b.Copy != nil {
		return false
	}
	b.Copy = t.Open(b.Place, b.Slot, b.State, b.Offset, now)
	b.Copy.link, b.Copy.leftEarly, b.Copy.hasPreciseTimes = b.Link, b.LeftEarly, b.HasPreciseTimes
	return true
}

// Return gives back claimed receipts, since the client surely got no success for them. They are open again.
func (t *Table) Return(claims []Claim) {
	for _, one := range claims {
		if one.Copy != nil && one.Copy.receipts[one.At] == spent {
			one.Copy.receipts[one.At] = open
			t.touch(one.Copy)
		}
	}
}

// End ends the claimed receipts for good, for example because the client may have its success.
func (t *Table) End(claims []Claim) {
	for _, one := range claims {
		if one.Copy == nil || one.Copy.gone {
			continue
		}
		if one.Copy.receipts[one.At] == over {
			continue
		}
		one.Copy.receipts[one.At] = over
		t.touch(one.Copy)
		one.Copy.remaining--
		if one.Copy.remaining == 0 {
			t.Close(one.Copy)
		}
	}
}
