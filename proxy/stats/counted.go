package stats

import "sync"

// maxCounted is the size of one generation of Counted. At least so many batches are remembered.
const maxCounted = 4096

// Counted remembers the last stored batches whose records were counted. A broker acknowledges every
// copy of a batch but stores only one, so its records must be counted only once.
type Counted struct {
	mu           sync.Mutex
	newer, older map[uint64]int32
}

// Add notes that a stored batch has at least n records, and returns how many of them were not counted
// before. place is a digest of where the batch is stored.
func (c *Counted) Add(place uint64, n int) (fresh int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	before := int(max(c.newer[place], c.older[place]))
	if n <= before {
		return 0
	}
	if len(c.newer) >= maxCounted {
		c.newer, c.older = c.older, c.newer
		clear(c.newer)
	}
	if c.newer == nil {
		c.newer = make(map[uint64]int32)
	}
	c.newer[place] = int32(n)
	return n - before
}
