package receipts

import (
	"time"

	"github.com/oncegate/oncegate/dedup/stamp"
	"github.com/oncegate/oncegate/internal/frame"
	"github.com/oncegate/oncegate/internal/journal"
	"github.com/oncegate/oncegate/internal/retries"
)

// The journal must never say that a record is open when its client may have a success for it.
// After a restart, the record would pay for a second success.

// Topic names a topic for the next process, which has other handles. Its name or its id may be
// unknown.
type Topic struct {
	Name    string
	ID      [16]byte
	Cluster uint64 // a digest of the cluster's id, if ID is unknown
}

func journalEntry(at stamp.Place, topic Topic, slot stamp.Slot, now int64) journal.Batch {
	b := journal.Batch{At: now, Slot: slot, Partition: at.Partition, TopicID: topic.ID, Cluster: topic.Cluster}
	copy(b.Client[:], at.Client)
	copy(b.Topic[:], topic.Name)
	return b
}

// Sending notes in the journal that a batch is about to be sent. Its bytes lie in chunk. now is in
// milliseconds since 1970. If again is set, the next process sends the batch again, provided that
// it can tell whether the topic is still the same.
func (r *Table) Sending(b *Batch, topic Topic, now int64, again bool, bytes []byte, chunk *frame.Chunk) {
	about := journalEntry(b.Place, topic, b.Slot, now)
	again = again && topic.Name != "" && topic.ID != [16]byte{}
	b.topic, b.note = topic, r.cfg.Journal.Sent(&about, again, bytes, chunk)
}

// BeforeDelivery notes in the journal that the client may have the success for a batch from now on. It
// must be called before the success is written.
func (r *Table) BeforeDelivery(b *Batch) {
	b.forget()
	if b.Claims == nil {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, c := range b.Claims {
		r.notes[c.Copy].SetOpen(c.At, false)
	}
}

// LeaveToClient notes in the journal that the next process must not send the batch again.
func (b *Batch) LeaveToClient() { b.note.Wait() }

// forget removes the batch's note from the journal.
func (b *Batch) forget() {
	b.note.Remove()
	b.note = nil
}

// syncChanged brings the journal and the watch for retries up to date about the copies that have changed; mu is held.
func (r *Table) syncChanged() {
	for _, c := range r.table.Changed() {
		retries.Of(r).Follow(c, time.Now().UnixMilli())
		if n := r.notes[c]; c.Gone() {
			n.Remove()
			delete(r.notes, c)
		} else if n != nil {
			updateNote(n, c)
		}
	}
}

// updateNote makes a note say what is known of its copy. Records that are missing in the slot end
// before the copy counts as stored.
func updateNote(n *journal.Note, c *stamp.Copy) {
	for i := range c.Records {
		// A claimed record stays open in the journal until its success is about to be written.
		// The next process would not know which value a record must follow.
		if one := (stamp.Claim{Copy: c, At: i}); one.MustFollow() {
			n.SetOpen(i, false)
		} else if !one.IsSpent() {
			n.SetOpen(i, one.IsOpen())
		}
	}
	if c.Partly() {
		n.SetPartly()
	}
	switch {
	case c.State != stamp.Stored:
	case c.Complete():
		n.SetStored(c.Offset)
	default:
		n.SetStored(unknownOffset)
	}
}

// Trim makes the journal give back the memory that was not used since the last call.
func (r *Table) Trim() {
	r.mu.Lock()
	for c, n := range r.notes {
		r.notes[c] = n.Move()
	}
	r.mu.Unlock()
	r.cfg.Journal.Trim()
}
