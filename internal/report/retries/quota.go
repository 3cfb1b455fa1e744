package retries

import "sync/atomic"

// maxPerSecond is how many batches all connections together may pass to one watcher in a second.
const maxPerSecond = 1024

// Quota limits the batches that are decoded for a watcher, however many connections there are. It is safe for concurrent use.
type Quota struct {
	second, taken atomic.Uint32
}

// Takes reports whether another batch fits. If so, it counts the batch.
func (q *Quota) Takes(second uint32) bool {
	if q.second.Load() != second && q.second.Swap(second) != second {
		q.taken.Store(0)
	}
	return q.taken.Add(1) <= maxPerSecond
}
