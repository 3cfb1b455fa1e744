package receipts

import (
	"slices"
	"strings"
	"time"

	"go.uber.org/zap"

	"github.com/oncegate/oncegate/dedup/stamp"
	"github.com/oncegate/oncegate/internal/kafka/records"
	"github.com/oncegate/oncegate/internal/store/journal"
)

// Recovered holds the batches that were in flight when the previous process was killed, in their order.
type Recovered map[stamp.Place][]Unread

// Recover opens a copy for each batch that an earlier process has left in the journal. It must run
// before any client is served. handle returns the handle of a topic.
//
// The caller must pass each batch of the result to Keep. Until then, new batches of the same clients for the same
// partitions wait, since an old value must not be stored after a newer one.
func (r *Table) Recover(handle func(Topic) uint32) Recovered {
	if r.cfg.Journal == nil || len(r.cfg.Journal.Left) == 0 {
		return nil
	}
	recovered := make(Recovered)
	awaitsRetry := make(map[stamp.Place]bool) // the place has a batch that only its client can still store
	for _, n := range r.cfg.Journal.Left {
		topic := Topic{strings.TrimRight(string(n.Topic[:]), "\x00"), n.TopicID, n.Cluster}
		at := stamp.Place{Client: string(n.Client[:]), Topic: handle(topic), Partition: n.Partition}
		if r.cfg.Dialer != nil {
			r.cfg.Dialer.Left(n.Slot.ProducerID, topic.Name, n.Partition, firstTimestamp(n))
		}
		r.change(func(t *stamp.Table) {
			c := t.Open(at, n.Slot, stamp.Unknown, unknownOffset, n.At)
			if n.IsReadOnly() {
				t.Learn(c, stamp.Taken, unknownOffset)
				c.Searches = MaxSearches // no broker has said that the slot is filled, so one search is final
			}
			if n.Position != journal.Alone {
				r.locations[c] = Location{Before: n.Position.Before(), Near: unknownOffset}
			}
			offset, isStored := n.Stored()
			if isStored {
				t.Learn(c, stamp.Stored, offset)
				n.LeaveToClient()
			}
			awaitsRetry[at] = awaitsRetry[at] || !isStored && !n.Sends()
			if n.InFlight() {
				recovered[at] = append(recovered[at], Unread{copy: c, topic: topic, note: n})
			} else {
				r.restore(t, c, n)
			}
		})
	}
	r.resending = make(map[stamp.Place]int)
	for at, all := range recovered {
		if awaitsRetry[at] {
			leaveToClient(all)
		}
		if slices.ContainsFunc(all, func(u Unread) bool { return u.note.Sends() }) {
			r.resending[ofAnyClient(at)]++
			r.isResending.Store(true)
		}
	}
	r.Sweep(time.Now())
	r.cfg.Log.Info("restored batches from STATE_DIR that clients may still send again", zap.Int("batches", len(r.cfg.Journal.Left)))
	return recovered
}

func ofAnyClient(at stamp.Place) stamp.Place {
	return stamp.Place{Topic: at.Topic, Partition: at.Partition}
}

// IsResending reports whether any recovered batch is still to be sent again.
func (r *Table) IsResending() bool { return r.isResending.Load() }

// Resending returns nil unless recovered batches of any client are still to be sent to a partition. Otherwise it returns a
// channel that is closed at the next change.
func (r *Table) Resending(topic uint32, partition int32) (changed <-chan struct{}) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.resending[stamp.Place{Topic: topic, Partition: partition}] == 0 {
		return nil
	}
	return r.changed
}

// EndResending must be called once for each recovered place that has a batch with Left.Sends, when nothing more is sent.
func (r *Table) EndResending(at stamp.Place) {
	r.change(func(*stamp.Table) {
		at = ofAnyClient(at)
		r.resending[at]--
		if r.resending[at] == 0 {
			delete(r.resending, at)
		}
		r.isResending.Store(len(r.resending) > 0)
	})
}

// leaveToClient keeps some recovered batches from being sent again, since they would overtake their client's retry.
func leaveToClient(all []Unread) {
	for _, u := range all {
		u.note.LeaveToClient()
	}
}

// firstTimestamp returns the timestamp of the first record of a note's batch.
func firstTimestamp(n *journal.Note) int64 {
	if !n.InFlight() {
		return n.Records()[0].Time
	}
	return records.SearchTime(n.Bytes())
}

// restore sets the state of a copy from its note. It is the reverse of updateNote. The caller holds mu.
func (r *Table) restore(t *stamp.Table, c *stamp.Copy, n *journal.Note) {
	r.notes[c] = n
	if n.Partly() {
		t.Partly(c)
	}
	t.Read(c, n.Records())
	for i := range c.Records {
		switch claim := (stamp.Claim{Copy: c, At: i}); n.Receipt(i) {
		case journal.ReceiptUsed:
			t.End([]stamp.Claim{claim})
		case journal.ReceiptForProof:
			t.RequireProof(claim)
		}
	}
}

// Left is a batch that was in flight when the previous process was killed.
type Left struct {
	Copy     *stamp.Copy
	Topic    Topic
	Position journal.Position
	SentAt   time.Time
	// Batch is valid until Keep.
	Batch []byte
	// Sends is set if the batch is to be sent again, even if its client never comes back.
	Sends bool
}

// LeftOf describes a recovered batch.
func LeftOf(u Unread) Left {
	return Left{u.copy, u.topic, u.note.Position, time.UnixMilli(u.note.At), u.note.Bytes(), u.note.Sends()}
}

// Keep turns a recovered batch into an open copy. Only its client's return can send it again from now on.
func (r *Table) Keep(u Unread) {
	u.note.LeaveToClient()
	r.Read(u, u.note.Bytes())
}
