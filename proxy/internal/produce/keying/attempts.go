package keying

import (
	"github.com/oncegate/oncegate/dedup/keys"
	"github.com/oncegate/oncegate/internal/meaning"
	"github.com/oncegate/oncegate/proxy/keyed"
	"github.com/oncegate/oncegate/upstream"
)

// A batch with acks=0 is sent once, so Oncegate's own attempts must not make two copies of a record. The
// shared store can't be relied on for that: it may be down at the next attempt, or have lost the keys.
// So each attempt goes on where the last one has stopped.

// attempts is what the attempts on one batch with acks=0 hand on to each other. A nil one, as for a
// batch with acks, notes nothing.
type attempts struct {
	last  *keyed.Batch
	slots map[keys.Slot]progress // those that were reserved for the batch
}

// progress says how far a batch has come with a slot of its own.
type progress uint8

const (
	reserved progress = iota + 1
	inDoubt           // a write may have filled it
	appended          // see unheard.appended
)

// attemptsOn returns the attempts on batch i of the current request.
func attemptsOn(s *Step, i int) *attempts {
	if s.unheardOf == nil {
		return nil
	}
	return &s.unheardOf(i).attempts
}

// resume returns the batch that an attempt decides on: that of the last attempt, since it knows which
// records are stored. If that has left a slot in doubt, its keys need no new look.
func (a *attempts) resume(k *keyed.Keys, kb *keyed.Batch) *keyed.Batch {
	if a == nil {
		return kb
	}
	last := a.last
	if k.Store == nil || last == nil || last.Table == nil || last.TopicID != kb.TopicID || last.Rule != kb.Rule {
		a.last = kb
		return kb
	}
	c := last.Verdict.Claim
	last.Index, last.Claimed = kb.Index, false
	last.Looked = c != nil && !c.Over() && a.doubts(c.Slot) && last.Table.Continues(last.Records)
	last.Mine = keys.Slot{Topic: last.TopicID, Partition: last.Producer.Partition, ProducerID: -1} // it has no new slot
	return last
}

// note records that the batch has come so far with a slot. Other batches' slots don't count.
func (a *attempts) note(slot keys.Slot, now progress) {
	if a == nil || now != reserved && a.slots[slot] == 0 {
		return
	}
	if a.slots == nil {
		a.slots = make(map[keys.Slot]progress)
	}
	a.slots[slot] = max(a.slots[slot], now)
}

// noteErrand records what became of a write beside the request. m is the meaning of told, unless err is set.
func (a *attempts) noteErrand(slot keys.Slot, told upstream.Appended, m meaning.Meaning, err error) {
	switch {
	case !told.Sent:
	case err != nil, told.Resent, m.Outcome == meaning.Stored, m.Cause == meaning.SlowReplicas, m.Cause == meaning.LostReplicas:
		a.note(slot, appended)
	case m.Outcome != meaning.Refused:
		a.note(slot, inDoubt)
	}
}

// doubts reports whether a write of the batch may have filled a slot.
func (a *attempts) doubts(slot keys.Slot) bool { return a != nil && a.slots[slot] >= inDoubt }

// done reports for each record whether it must not be forwarded: it is stored, or appended. It returns nil
// if that holds for none. The last attempt must have a claim.
func (a *attempts) done(k *keyed.Keys) []bool {
	kb := a.last
	var written map[keys.Key]bool
	if a.slots[kb.Verdict.Claim.Slot] == appended {
		written = kb.Unsettled(k)
	}
	done := k.StoredOf(kb)
	if done == nil && written != nil {
		done = make([]bool, len(kb.Records))
	}
	for i := range done {
		done[i] = done[i] || written[kb.Records[i].Key]
	}
	return done
}
