package core

// Convoy keeps a connection's partitions under a rule in step, once its parts have to wait for each other. Responses
// keep the order of the requests. So if each partition went at its own time, nearly every request would wait for one that
// has just left, and take two round trips. Partitions that leave together take one and a half.
type Convoy struct {
	holding   int   // how many writers are between Hold and Release
	heldAt    int64 // of the first of them
	isQueued  bool  // a part has come since then that waits for a Release
	notBefore int64
}

// Queued records that a part has come to a writer whose filter has parts.
func (c *Convoy) Queued() { c.isQueued = true }

// Held records that a writer's Hold has returned parts.
func (c *Convoy) Held(now int64) {
	if c.holding == 0 {
		*c = Convoy{heldAt: now}
	}
	c.holding++
}

// Released records a writer's Release. It reports whether all writers should try again.
func (c *Convoy) Released(now int64) bool {
	c.holding--
	if c.holding > 0 || !c.isQueued {
		return false
	}
	c.notBefore = now + shortLingerAfter(now-c.heldAt)
	return true
}

// NotBefore returns the time until which a writer waits for the others: two round trips at most. It does not wait if its
// leader is near, or its batch is full.
func (w *Writer[T, R]) NotBefore(c *Convoy) int64 {
	if !c.isQueued || w.roundTrip <= minLingerTrip {
		return 0
	}
	if _, isFull := w.joinable(w.Waiting()); isFull {
		return 0
	}
	if c.holding > 0 {
		return c.heldAt + 2*w.roundTrip
	}
	return c.notBefore
}
