package core

// SharedLinger makes a connection's partitions under a rule wait for each other, so that their batches leave together. It
// begins once parts have to queue.
//
// Responses keep the order of the requests. So if each partition went at its own time, nearly every request would wait for one
// that has just left, and take two round trips. Partitions that leave together take one and a half.
type SharedLinger struct {
	filtering int   // how many writers are between BeginFilter and EndFilter
	beganAt   int64 // when the first of them began
	isQueued  bool  // a part has come since then that waits for an EndFilter
	notBefore int64
}

// Queued records that a part has come to a writer whose filter has parts.
func (l *SharedLinger) Queued() { l.isQueued = true }

// FilterBegan records that a writer's BeginFilter has returned parts.
func (l *SharedLinger) FilterBegan(now int64) {
	if l.filtering == 0 {
		*l = SharedLinger{beganAt: now}
	}
	l.filtering++
}

// FilterEnded records a writer's EndFilter. It reports whether all writers should try again.
func (l *SharedLinger) FilterEnded(now int64) bool {
	l.filtering--
	if l.filtering > 0 || !l.isQueued {
		return false
	}
	l.notBefore = now + shortLingerAfter(now-l.beganAt)
	return true
}

// NotBefore returns the time until which a writer waits for the others: two round trips at most. It does not wait if its
// leader is near, or its batch is full.
func (w *Writer[T, R]) NotBefore(l *SharedLinger) int64 {
	if !l.isQueued || w.roundTrip <= minLingerTrip {
		return 0
	}
	if _, isFull := w.joinable(w.Waiting()); isFull {
		return 0
	}
	if l.filtering > 0 {
		return l.beganAt + 2*w.roundTrip
	}
	return l.notBefore
}
