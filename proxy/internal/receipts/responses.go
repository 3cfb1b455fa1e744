package receipts

import (
	"github.com/oncegate/oncegate/dedup/stamp"
	"github.com/oncegate/oncegate/internal/produceerr"
	"github.com/oncegate/oncegate/internal/wire"
)

// Meaning returns what a broker's answer means for a batch. resent tells whether the batch was sent
// again on another connection. Meaning may be called at the same time as Missed.
func (r *Table) Meaning(b *Batch, resp *wire.ProduceResponsePartition, resent bool) produceerr.Meaning {
	var c *stamp.Copy
	if resp.ErrorCode != wire.None { // a success for all records needs no lock: no part has their size
		r.mu.Lock()
		defer r.mu.Unlock()
		c = b.Copy
	}
	return produceerr.Of(produceerr.Response{Code: resp.ErrorCode, Offset: resp.BaseOffset, LogStart: resp.LogStartOffset, Resent: resent, Slot: slotHistory(c, b.Refilled())})
}

// slotHistory returns what else may be in a batch's slot. c is the batch's copy, or nil. For a copy, mu is
// held.
func slotHistory(c *stamp.Copy, refilled bool) produceerr.Slot {
	switch {
	case c != nil && c.Partly():
		return produceerr.Mixed
	case refilled:
		return produceerr.Refilled
	}
	return produceerr.Fresh
}

// Settle records what a broker's answer means for a batch.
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

// limitSearches makes one search enough, if an error does not say that the copy's slot is filled; mu
// is held.
func limitSearches(c *stamp.Copy, m produceerr.Meaning) {
	if m.Cause == produceerr.ProducerID {
		c.Searches = max(c.Searches, MaxSearches)
	}
}
