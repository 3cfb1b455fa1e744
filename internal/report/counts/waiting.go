package counts

import (
	"sync"
	"time"
)

// Waiting measures the time in which anybody waits for something. The zero value is ready for use.
type Waiting struct {
	mu      sync.Mutex
	waiters int
	total   time.Duration // up to since
	since   time.Time
}

// Add changes the number of those who wait.
func (w *Waiting) Add(waiters int) {
	w.mu.Lock()
	defer w.mu.Unlock()
	now := time.Now()
	if w.waiters > 0 {
		w.total += now.Sub(w.since)
	}
	w.waiters += waiters
	w.since = now
}

// Take returns the time since its last call in which anybody has waited.
func (w *Waiting) Take() time.Duration {
	w.Add(0)
	w.mu.Lock()
	defer w.mu.Unlock()
	total := w.total
	w.total = 0
	return total
}
