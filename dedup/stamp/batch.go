package stamp

import "slices"

// Batch follows one batch of a client, from its stamp to what the client was told of it. The
// zero value is a batch of which nothing was sent.
type Batch struct {
	Place  Place
	Slot   Slot
	Sent   bool  // at least one of its records went upstream
	State  State // what is known of the records that were sent
	Offset int64
	// Claims says which records were taken for retries of copies; nil if none were.
	Claims []Claim
	// Copy is the batch's own open copy. It is nil while the client may still get a success,
	// or has one.
	Copy *Copy

	refused bool // surely not stored
	refill  bool // written into the slot of an older batch
}

// Refill records that the whole of b is written into the slot of v's copy. v must be a Fill
// verdict that is Whole.
func (b *Batch) Refill(v Verdict) {
	b.Slot, b.Sent, b.Claims, b.Copy, b.refill = v.Copy.Slot, true, v.Claims, v.Copy, true
}

// Refilled reports whether b was written into the slot of an older batch.
func (b *Batch) Refilled() bool { return b.refill }

// Answer records what is known of b after a broker's answer, or after the connection to it
// broke.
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

// answered records the outcome of an attempt to write all of a copy's records into its slot.
// Another attempt with some of the records may be in flight. If this attempt did not store
// them, that says nothing of the other one.
func (t *Table) answered(c *Copy, state State, offset int64) {
	if c.refilling != nil && state != Stored {
		return
	}
	c.refilling, c.unsure = nil, false
	t.Learn(c, state, offset)
}

// Filled records the outcome of writing the claimed records of a Fill verdict that isn't
// Whole.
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

// Abandon records that a copy's records were to be written into its slot again, but were not
// sent.
func (t *Table) Abandon(c *Copy) {
	if c.State == OnTheWay {
		t.answered(c, Unknown, -1)
	}
}

// Miss records that b's client surely gets no success for it. What b claimed is open again,
// and so is what was sent of b. If Miss returns true, the caller must pass the records that
// were sent to Read.
func (t *Table) Miss(b *Batch, now int64) (unread bool) {
	t.Return(b.Claims)
	if !b.Sent || b.refused || b.Copy != nil {
		return false
	}
	b.Copy = t.Open(b.Place, b.Slot, b.State, b.Offset, now)
	return true
}

// Return records that the client surely got no success for these claims. Their copies are open
// again.
func (t *Table) Return(claims []Claim) {
	for _, one := range claims {
		if one.Copy != nil && one.Copy.spent[one.At] == spent {
			one.Copy.spent[one.At] = open
			t.touch(one.Copy)
		}
	}
}

// End ends the receipts for these claims: the client may have its success.
func (t *Table) End(claims []Claim) {
	for _, one := range claims {
		if one.Copy == nil || one.Copy.gone {
			continue
		}
		if state := &one.Copy.spent[one.At]; *state != over {
			*state = over
			t.touch(one.Copy)
			if one.Copy.left--; one.Copy.left == 0 {
				t.Close(one.Copy)
			}
		}
	}
}
