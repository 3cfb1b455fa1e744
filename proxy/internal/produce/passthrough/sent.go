package passthrough

import (
	"sync"

	"github.com/oncegate/oncegate/dedup/keys"
	"github.com/oncegate/oncegate/internal/produceerr"
	"github.com/oncegate/oncegate/proxy/internal/keyed"
)

// A shared store does not say which other ids are pending in a slot. So a retry has to read the log, and many
// producers may not read. But the Oncegate that has claimed the ids knows them all. If a retry has exactly these
// ids, the broker's acknowledgement proves as much as it would have for the first attempt.

// Sent remembers which ids were sent into new slots, until the broker acknowledges them. The zero value is ready for
// use.
type Sent struct {
	mu    sync.Mutex
	slots map[keys.Slot]idSet
}

// maxSent is how many slots are remembered. Beyond that, all are forgotten.
const maxSent = 20_000

// idSet is a digest of a set of ids. Their order does not matter.
type idSet struct {
	count int
	sum   keys.Key
}

// writtenIDs returns the ids that are written for a batch's verdict.
func writtenIDs(kb *keyed.Batch) (set idSet) {
	for _, i := range kb.Verdict.Write {
		id := kb.Records[i].Key
		set.count++
		set.sum[0] += id[0]
		set.sum[1] += id[1]
	}
	return set
}

// writesWholeClaim reports whether a batch writes all ids that it has claimed for its new slot, and nothing else.
func writesWholeClaim(kb *keyed.Batch) bool {
	v := &kb.Verdict
	return v.Claim.Slot == kb.NewSlot && len(v.Write) == len(v.Claim.Records())
}

// NoteSending is called before the records of a batch's verdict are written.
func (l *Login) NoteSending(kb *keyed.Batch) {
	if !l.IsPassthrough() || !l.store.IsShared() || !writesWholeClaim(kb) {
		return
	}
	set := writtenIDs(kb)
	l.sent.mu.Lock()
	defer l.sent.mu.Unlock()
	if l.sent.slots == nil || len(l.sent.slots) >= maxSent {
		l.sent.slots = make(map[keys.Slot]idSet)
	}
	l.sent.slots[kb.NewSlot] = set
}

// NoteResponse is called with the broker's response to the records of a batch's verdict. Any goroutine may call it.
func (l *Login) NoteResponse(kb *keyed.Batch, m produceerr.Meaning) {
	switch {
	case !l.IsPassthrough():
	case m.Cause == produceerr.Topic: // the user may have lost its right
		l.ask.Doubt()
	case m.Outcome == produceerr.Stored:
		l.sent.mu.Lock()
		defer l.sent.mu.Unlock()
		delete(l.sent.slots, kb.Verdict.Claim.Slot)
	}
}

// WritesAllClaimed reports whether the records of a batch's verdict are all those that were claimed for their slot.
// It is needed only with a shared store. With ids in memory, the verdict itself says so. NoteSending must be called
// first.
func (l *Login) WritesAllClaimed(kb *keyed.Batch) bool {
	set := writtenIDs(kb)
	l.sent.mu.Lock()
	defer l.sent.mu.Unlock()
	sent, known := l.sent.slots[kb.Verdict.Claim.Slot]
	return known && sent == set
}
