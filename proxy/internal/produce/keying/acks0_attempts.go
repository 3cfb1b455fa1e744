package keying

import (
	"github.com/oncegate/oncegate/dedup/keys"
	"github.com/oncegate/oncegate/internal/kafkalog"
	"github.com/oncegate/oncegate/internal/produceerr"
	"github.com/oncegate/oncegate/proxy/internal/keyed"
)

// attempts keeps what is known of a batch with acks=0 from one attempt to the next, so that no record is
// stored twice. The shared store can't be relied on for that: the store may be down by then, or have lost the ids.
//
// A batch with acks has a nil *attempts, which records nothing.
type attempts struct {
	last  *keyed.Batch
	slots map[keys.Slot]progress // the slots that were reserved for the batch
}

// progress is the state of a slot that was reserved for a batch.
type progress uint8

const (
	reserved progress = iota + 1
	inDoubt           // a write may have filled the slot
	appended          // the leader has the batch, or it was sent over a connection that broke
)

// isAttempting reports whether the current request is an attempt with acks=0.
func (w *acks0Writer) isAttempting() bool { return w.current != nil }

// attemptsOn returns the attempts on batch i of the current request. It returns nil if the request has acks.
func (w *acks0Writer) attemptsOn(i int) *attempts {
	if w.current == nil {
		return nil
	}
	return &w.current[i].attempts
}

// resume returns the batch on which the next attempt decides. That is the last attempt's batch, since only it knows
// which of its records are stored. For the first attempt, it is kb, which was just read.
func (a *attempts) resume(store keyed.KeyStore, kb *keyed.Batch) *keyed.Batch {
	if a == nil {
		return kb
	}
	last := a.last
	if last == nil || last.Table == nil || last.TopicID != kb.TopicID || last.Rule != kb.Rule {
		a.last = kb
		return kb
	}
	// In memory, a lookup costs nothing, and other batches may have changed the table.
	last.Restart(kb.Index, store.IsShared() && a.hasClaim() && a.mayHaveFilled(last.Verdict.Claim.Slot))
	return last
}

// note records the state of a slot. It ignores the slots of other batches. It does nothing if a is nil.
func (a *attempts) note(slot keys.Slot, state progress) {
	if a == nil || (state != reserved && a.slots[slot] == 0) {
		return
	}
	if a.slots == nil {
		a.slots = make(map[keys.Slot]progress)
	}
	a.slots[slot] = max(a.slots[slot], state)
}

// noteWrite records the result of a write that the resolver has made. m classifies the result, unless err is set.
func (a *attempts) noteWrite(slot keys.Slot, result kafkalog.Appended, m produceerr.Meaning, err error) {
	switch {
	case !result.Sent:
	case err != nil, result.Lost, m.Outcome == produceerr.Stored, m.Cause == produceerr.SlowReplicas, m.Cause == produceerr.LostReplicas:
		a.note(slot, appended)
	case m.Outcome != produceerr.Refused:
		a.note(slot, inDoubt)
	}
}

// noteFence records that a fence may fill a slot. An earlier write then no longer counts as appended.
func (a *attempts) noteFence(slot keys.Slot) {
	if a != nil && a.slots[slot] != 0 {
		a.slots[slot] = inDoubt
	}
}

// mayHaveFilled reports whether a write of the batch may have filled a slot.
func (a *attempts) mayHaveFilled(slot keys.Slot) bool { return a != nil && a.slots[slot] >= inDoubt }

// hasClaim reports whether the last attempt has reached a verdict with a claim. Otherwise done must not be
// called, since the topic may have been created again.
func (a *attempts) hasClaim() bool { return a.last != nil && a.last.Verdict.Claim != nil }

// done reports for each record whether it is stored or appended. Such a record must not be forwarded. done returns
// nil if there is none.
func (a *attempts) done(k *keyed.Keys) []bool {
	kb := a.last
	var written map[keys.Key]bool
	if a.slots[kb.Verdict.Claim.Slot] == appended {
		written = kb.UnsettledIDs(k)
	}
	done := k.StoredRecords(kb)
	if done == nil && written != nil {
		done = make([]bool, len(kb.Records))
	}
	for i := range done {
		done[i] = done[i] || written[kb.Records[i].Key]
	}
	return done
}
