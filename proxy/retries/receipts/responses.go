package receipts

import (
	"github.com/oncegate/oncegate/dedup/produceerr"
	"github.com/oncegate/oncegate/dedup/stamp"
)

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

// limitSearches allows only one search for a copy if the error is about the producer id. Such an error does
// not show that the slot is filled. The caller holds mu.
func limitSearches(c *stamp.Copy, m produceerr.Meaning) {
	if m.Cause == produceerr.ProducerID {
		c.Searches = max(c.Searches, MaxSearches)
	}
}
