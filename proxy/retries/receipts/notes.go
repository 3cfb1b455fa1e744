package receipts

import (
	"time"

	"github.com/oncegate/oncegate/dedup/stamp"
	"github.com/oncegate/oncegate/internal/kafka/frame"
	"github.com/oncegate/oncegate/internal/kafka/kafkaid"
	"github.com/oncegate/oncegate/internal/store/journal"
)

// The journal must never say that a record is open while its client may have a success for it. After a
// restart, the record's receipt would answer an equal, new message, and that message would be lost.

// Topic identifies a topic in the journal. A handle would not do, since the next process has other handles.
// The name or the topic id may be unknown.
type Topic struct {
	Name    string
	ID      kafkaid.TopicID
	Cluster uint64 // a digest of the cluster's id, if ID is unknown
}

func journalEntry(at stamp.Place, topic Topic, slot stamp.Slot, now int64) journal.Batch {
	b := journal.Batch{At: now, Slot: slot, Partition: at.Partition, TopicID: topic.ID, Cluster: topic.Cluster}
	copy(b.Client[:], at.Client)
	copy(b.Topic[:], topic.Name)
	return b
}

// Sending records in the journal that a batch is about to be sent. Its bytes are in chunk. now is in
// milliseconds since 1970. If mayResend is set, the next process sends the batch again after a kill. That also
// needs the topic's name and topic id, to check that the topic is still the same.
func (r *Table) Sending(b *Batch, at journal.Position, topic Topic, now int64, mayResend bool, bytes []byte, chunk *frame.Chunk) {
	entry := journalEntry(b.Place, topic, b.Slot, now)
	mayResend = mayResend && topic.Name != "" && topic.ID != kafkaid.NoTopicID
	b.forget() // a note of an earlier attempt would outlive the client's success
	b.topic, b.note = topic, r.cfg.Journal.SentAt(&entry, at, mayResend, bytes, chunk)
}

// BeforeDelivery records in the journal that the client may now have the success for a batch. It must be
// called before the success is written. The other way round, a kill could make a new, equal message count as a retry. Each
// part of a joined batch has a note of its own, and is marked by itself.
func (r *Table) BeforeDelivery(b *Batch) {
	b.forget()
	r.spendInJournal(b.Claims)
}

// spendInJournal marks the receipts that a batch has claimed as used.
func (r *Table) spendInJournal(claims []stamp.Claim) {
	if claims == nil {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, c := range claims {
		r.notes[c.Copy].SetReceipt(c.At, journal.ReceiptUsed)
	}
}

// forget removes the batch's note from the journal.
func (b *Batch) forget() {
	b.note.Remove()
	b.note = nil
}

// syncChanged passes the copies that have changed to the journal and to the retries.Watch. The caller holds
// mu.
func (r *Table) syncChanged() {
	for _, c := range r.table.Changed() {
		r.Watch.Follow(c, time.Now().UnixMilli())
		if n := r.notes[c]; c.Gone() {
			n.Remove()
			delete(r.notes, c)
			delete(r.locations, c)
		} else if n != nil {
			updateNote(n, c)
		}
	}
}

// updateNote writes the state of a copy into its note. The order matters, since a kill may come at any time:
// the records that are missing from the slot are ended before the copy is marked as stored.
func updateNote(n *journal.Note, c *stamp.Copy) {
	for i := range c.Records {
		// A claimed record stays open in the journal until its success is about to be written. But a record
		// for which MustFollow is true is not open there, since the journal can't hold that condition.
		switch one := (stamp.Claim{Copy: c, At: i}); {
		case one.MustFollow(), !one.IsOpen() && !one.IsSpent():
			n.SetReceipt(i, journal.ReceiptUsed)
		case one.IsSpent():
		case one.NeedsProof():
			n.SetReceipt(i, journal.ReceiptForProof)
		default:
			n.SetReceipt(i, journal.ReceiptOpen)
		}
	}
	if c.Partly() {
		n.SetPartly()
	}
	switch {
	case !c.IsDurable():
	case c.Complete():
		n.SetStored(c.Offset)
	default:
		n.SetStored(unknownOffset)
	}
}

// Trim makes the journal release the memory that was not used since the last call.
func (r *Table) Trim() {
	r.mu.Lock()
	for c, n := range r.notes {
		r.notes[c] = n.Move()
	}
	r.mu.Unlock()
	r.cfg.Journal.Trim()
}
