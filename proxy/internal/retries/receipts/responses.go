package receipts

import (
	"github.com/oncegate/oncegate/dedup/stamp"
	"github.com/oncegate/oncegate/internal/kafka/produceerr"
	"github.com/oncegate/oncegate/internal/kafka/wire"
)

// Meaning classifies a broker's response for a batch. resent says whether the batch was sent again over
// another connection. Meaning may be called at the same time as Missed.
func (r *Table) Meaning(b *Batch, resp *wire.ProduceResponsePartition, resent bool) produceerr.Meaning {
	var c *stamp.Copy
	// Kafka takes a batch for a duplicate only if its first and last sequence numbers match. So a success for the
	// whole batch can't come from a partial write, and needs neither the copy nor the lock.
	if resp.ErrorCode != wire.None {
		r.mu.Lock()
		defer r.mu.Unlock()
		c = b.Copy
	}
	return produceerr.Of(produceerr.Response{Code: resp.ErrorCode, Offset: resp.BaseOffset, LogStart: resp.LogStartOffset, Resent: resent, Slot: slotHistory(c, b.Refilled())})
}

// slotHistory returns what else may have been written into a batch's slot. c is the batch's copy, or nil. If
// it is not nil, the caller holds mu.
func slotHistory(c *stamp.Copy, refilled bool) produceerr.Slot {
	switch {
	case c != nil && c.Partly():
		return produceerr.Mixed
	case refilled:
		return produceerr.Refilled
	}
	return produceerr.Fresh
}

// Settle records the broker's response for a batch.
func (r *Table) Settle(b *Batch, m produceerr.Meaning) {
	switch {
	case m.Outcome == produceerr.Stored:
		r.RecordOutcome(b, stamp.Stored, m.Offset)
	case m.Outcome == produceerr.Deleted:
		r.Deleted(b.Copy)
	case m.Taken:
		r.RecordOutcome(b, stamp.Taken, unknownOffset)
		if b.Copy != nil {
			r.change(func(*stamp.Table) { limitSearches(b.Copy, m) })
		}
	case m.Outcome == produceerr.Refused:
		r.Refused(b)
	default:
		r.RecordOutcome(b, stamp.Unknown, unknownOffset)
	}
}

// limitSearches allows only one search for a copy if the error is about the producer id. Such an error does
// not show that the slot is filled. The caller holds mu.
func limitSearches(c *stamp.Copy, m produceerr.Meaning) {
	if m.Cause == produceerr.ProducerID {
		c.Searches = max(c.Searches, MaxSearches)
	}
}
