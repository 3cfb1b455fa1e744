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
func (l *Convoy) Queued() { l.isQueued = true }

// Held records that a writer's Hold has returned parts.
func (l *Convoy) Held(now int64) {
	if l.holding == 0 {
		*l = Convoy{heldAt: now}
	}
	l.holding++
}

// Released records a writer's Release. It reports whether all writers should try again.
func (l *Convoy) Released(now int64) bool {
	l.holding--
	if l.holding > 0 || !l.isQueued {
		return false
	}
	l.notBefore = now + shortLingerAfter(now-l.heldAt)
	return true
}

// NotBefore returns the time until which a writer waits for the others: two round trips at most. It does not wait if its
// leader is near, or its batch is full.
func (w *Writer[T, R]) NotBefore(l *Convoy) int64 {
	if !l.isQueued || w.roundTrip <= minLingerTrip {
		return 0
	}
	if _, isFull := w.joinable(w.Waiting()); isFull {
		return 0
	}
	if l.holding > 0 {
		return l.heldAt + 2*w.roundTrip
	}
	return l.notBefore
}
