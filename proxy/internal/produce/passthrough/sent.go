package passthrough

import (
	"sync"

	"github.com/oncegate/oncegate/dedup/keys"
	"github.com/oncegate/oncegate/internal/produceerr"
	"github.com/oncegate/oncegate/proxy/internal/keyed"
)

// A shared store does not say which other keys are pending in a slot. So a retry has to read the log, and
// many producers may not. But the Oncegate that has claimed the keys knows them all. If a retry brings
// exactly these, the broker's success proves as much as it would have for the first batch.

// Sent remembers which keys were sent into new slots, until the broker says that they are stored. The zero
// value is ready for use.
type Sent struct {
	mu    sync.Mutex
	slots map[keys.Slot]keySet
}

// maxSent is how many slots are remembered. Beyond that, all are forgotten.
const maxSent = 20_000

// keySet stands for some keys, in any order.
type keySet struct {
	count int
	sum   keys.Key
}

// writtenKeys returns the keys that are written for a batch's verdict.
func writtenKeys(kb *keyed.Batch) (set keySet) {
	for _, i := range kb.Verdict.Write {
		key := kb.Records[i].Key
		set = keySet{set.count + 1, keys.Key{set.sum[0] + key[0], set.sum[1] + key[1]}}
	}
	return set
}

// writesOwnClaim reports whether a batch writes all keys that it has claimed for its new slot, and nothing
// else.
func writesOwnClaim(kb *keyed.Batch) bool {
	v := &kb.Verdict
	return v.Claim.Slot == kb.NewSlot && len(v.Write) == len(v.Claim.Records())
}

// Sending is called before the records of a batch's verdict are written.
func (l *Login) Sending(kb *keyed.Batch) {
	if !l.IsPassthrough() || !l.store.IsShared() || !writesOwnClaim(kb) {
		return
	}
	set := writtenKeys(kb)
	l.sent.mu.Lock()
	defer l.sent.mu.Unlock()
	if l.sent.slots == nil || len(l.sent.slots) >= maxSent {
		l.sent.slots = make(map[keys.Slot]keySet)
	}
	l.sent.slots[kb.NewSlot] = set
}

// Answered is told the broker's answer to these records. Any goroutine may call it.
func (l *Login) Answered(kb *keyed.Batch, m produceerr.Meaning) {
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

// IsWhole reports whether the records of a batch's verdict are all that were claimed for their slot. In
// memory, the verdict itself says so.
func (l *Login) IsWhole(kb *keyed.Batch) bool {
	l.Sending(kb)
	set := writtenKeys(kb)
	l.sent.mu.Lock()
	defer l.sent.mu.Unlock()
	sent, known := l.sent.slots[kb.Verdict.Claim.Slot]
	return known && sent == set
}
