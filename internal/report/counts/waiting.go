package counts

import (
	"sync"
	"time"
)

// Waiting measures waits for something, in periods that end with Take. The zero value is ready for use.
type Waiting struct {
	mu      sync.Mutex
	period  uint64
	waiters int
	old     int           // those of them that have begun in an earlier period
	total   time.Duration // up to since
	since   time.Time
}

// Begin records a wait, which lasts until end is called.
func (w *Waiting) Begin() (end func()) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.advance()
	w.waiters++
	period := w.period
	return func() {
		w.mu.Lock()
		defer w.mu.Unlock()
		w.advance()
		w.waiters--
		if period != w.period {
			w.old--
		}
	}
}

func (w *Waiting) advance() {
	now := time.Now()
	if w.waiters > 0 {
		w.total += now.Sub(w.since)
	}
	w.since = now
}

// Take ends a period. It returns for how long anybody has waited in it, and whether one wait has lasted through all of it.
func (w *Waiting) Take() (total time.Duration, isAnyLong bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.advance()
	total, isAnyLong = w.total, w.old > 0
	w.total, w.old = 0, w.waiters
	w.period++
	return total, isAnyLong
}
