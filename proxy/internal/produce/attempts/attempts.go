// Package attempts carries what is known of a batch with acks=0 from one attempt to the next.
//
// Such a batch is sent once, so Oncegate's own attempts must not make two copies of a record. The
// shared store can't be relied on for that: it may be down at the next attempt, or have lost the keys.
// So each attempt goes on where the last one has stopped.
package attempts

import (
	"github.com/oncegate/oncegate/dedup/keys"
	"github.com/oncegate/oncegate/internal/logs"
	"github.com/oncegate/oncegate/internal/meaning"
	"github.com/oncegate/oncegate/internal/records"
	"github.com/oncegate/oncegate/proxy/internal/produce/step"
	"github.com/oncegate/oncegate/proxy/keyed"
)

// Attempts is what the attempts on one batch with acks=0 hand on to each other. A nil one, as for a
// batch with acks, notes nothing.
type Attempts struct {
	last  *keyed.Batch
	slots map[keys.Slot]Progress // those that were reserved for the batch
}

// Progress says how far a batch has come with a slot of its own.
type Progress uint8

const (
	Reserved Progress = iota + 1
	InDoubt           // a write may have filled it
	Appended          // the leader has it, or it was on a connection that broke. That is all that acks=0 gets
)

// Resume returns the batch that an attempt decides on: that of the last attempt, since it knows which
// records are stored. If that has left a slot in doubt, its keys need no new look.
func (a *Attempts) Resume(k *keyed.Keys, kb *keyed.Batch) *keyed.Batch {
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
	last.Looked = c != nil && !c.Over() && a.Doubts(c.Slot) && last.Table.Continues(last.Records)
	last.Mine = keys.Slot{Topic: last.TopicID, Partition: last.Producer.Partition, ProducerID: -1} // it has no new slot
	return last
}

// Note records that the batch has come so far with a slot. Other batches' slots don't count.
func (a *Attempts) Note(slot keys.Slot, now Progress) {
	if a == nil || now != Reserved && a.slots[slot] == 0 {
		return
	}
	if a.slots == nil {
		a.slots = make(map[keys.Slot]Progress)
	}
	a.slots[slot] = max(a.slots[slot], now)
}

// NoteWrite records what became of a write beside the request. m is the meaning of told, unless err is set.
func (a *Attempts) NoteWrite(slot keys.Slot, told logs.Appended, m meaning.Meaning, err error) {
	switch {
	case !told.Sent:
	case err != nil, told.Lost, m.Outcome == meaning.Stored, m.Cause == meaning.SlowReplicas, m.Cause == meaning.LostReplicas:
		a.Note(slot, Appended)
	case m.Outcome != meaning.Refused:
		a.Note(slot, InDoubt)
	}
}

// Doubts reports whether a write of the batch may have filled a slot.
func (a *Attempts) Doubts(slot keys.Slot) bool { return a != nil && a.slots[slot] >= InDoubt }

// HasVerdict reports whether the last attempt has come as far as a claim. Otherwise Done can't tell: the topic may
// have been created again.
func (a *Attempts) HasVerdict() bool { return a.last != nil && a.last.Verdict.Claim != nil }

// Done reports for each record whether it must not be forwarded: it is stored, or appended. It returns nil
// if that holds for none.
func (a *Attempts) Done(k *keyed.Keys) []bool {
	kb := a.last
	var written map[keys.Key]bool
	if a.slots[kb.Verdict.Claim.Slot] == Appended {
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

// WithoutDone returns the current request without the records that are Done. Otherwise
// what an attempt has written would be stored twice.
func WithoutDone(v *step.View, request []byte, doneOf func(i int) []bool) []byte {
	var shorter step.Replacements
	for i := range v.Partitions {
		done := doneOf(i)
		if done == nil {
			continue
		}
		if decoded, err := records.Decode(v.RecordsOf(i)); err == nil {
			if some, err := decoded.Subset(func(n int) bool { return !done[n] }); err == nil {
				shorter.Add(i, some)
			}
		}
	}
	p := step.Request{Frame: request}
	if v.Replace(&p, shorter) != nil {
		return request
	}
	return p.Frame
}
