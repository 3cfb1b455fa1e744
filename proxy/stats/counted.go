package stats

import (
	"sync"

	"github.com/oncegate/oncegate/internal/recent"
)

// maxCounted is how many batches Counted remembers at least.
const maxCounted = 4096

// Counted remembers the last stored batches whose records were counted. A broker acknowledges every
// copy of a batch but stores only one, so its records must be counted only once.
type Counted struct {
	mu     sync.Mutex
	counts recent.Map[uint64, int]
}

// Add notes that a stored batch has at least n records, and returns how many of them were not counted
// before. place is a digest of where the batch is stored.
func (c *Counted) Add(place uint64, n int) (fresh int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	before, _ := c.counts.Get(place)
	if n <= before {
		return 0
	}
	c.counts.Min = maxCounted
	c.counts.Put(place, n)
	return n - before
}
