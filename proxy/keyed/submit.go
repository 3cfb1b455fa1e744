package keyed

import "github.com/oncegate/oncegate/dedup/keys"

// Knows reports whether some of a batch's records are stored already, or conflict.
func (k *Keys) Knows(kb *Batch) bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.meet(kb.TopicID, kb)
	return kb.Table.LookUp(kb.Records).Knows()
}

// Submit decides on a batch. It notes a new claim in the journal. The verdict counts only if
// Batch.Lacks says that nothing is missing.
func (k *Keys) Submit(kb *Batch, isForgotten func(*Batch, *keys.Claim) bool) keys.Verdict {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.meet(kb.TopicID, kb)
	return kb.submit(k, kb.Table.LookUp(kb.Records), isForgotten)
}

// SubmitUnknown sets the batch's verdict as Submit gives it, unless Knows is true. It reports whether it did.
func (k *Keys) SubmitUnknown(kb *Batch, isForgotten func(*Batch, *keys.Claim) bool) bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.meet(kb.TopicID, kb)
	found := kb.Table.LookUp(kb.Records)
	if found.Knows() {
		return false
	}
	kb.Verdict = kb.submit(k, found, isForgotten)
	return true
}

// submit is Keys.Submit for a caller that holds the lock, and has looked the keys up.
func (kb *Batch) submit(k *Keys, found keys.Lookup, isForgotten func(*Batch, *keys.Claim) bool) (v keys.Verdict) {
	if kb.Lacks = keys.LacksNothing; kb.Borrows {
		v, kb.Lacks = found.Borrow(kb.Mine, kb.Link, kb.At)
	} else {
		v = found.Submit(kb.Mine)
	}
	c := v.Claim
	if c == nil {
		return v
	}
	c.Used = kb.At
	switch {
	case c.At == 0: // the claim is new
		if kb.Made = c; kb.Joined != nil {
			v.KeepJoined(kb.Joined)
		}
		if c.At = kb.At; k.notes() && len(c.Records()) > 0 {
			k.log.Claimed(c)
		}
	case isForgotten(kb, c):
		kb.Table.Taken(c) // so that the log is read
		v = kb.Table.Submit(kb.Records, kb.Mine)
	}
	return v
}
