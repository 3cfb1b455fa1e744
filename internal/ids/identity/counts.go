package identity

import "sync"

// maxCounted is how many schema ids have a count. Beyond that, all counts are reset.
const maxCounted = 10_000

// idCounts has a number for each schema id. Goroutines may share it.
type idCounts struct {
	mu     sync.Mutex
	counts map[schemaID]int
}

func (c *idCounts) of(id schemaID) int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.counts[id]
}

func (c *idCounts) add(id schemaID) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.counts == nil || len(c.counts) > maxCounted {
		c.counts = make(map[schemaID]int)
	}
	c.counts[id]++
}
