package stats

import (
	"sync/atomic"
	"time"
)

// Latencies counts durations in the buckets that LatencyBounds sets.
type Latencies struct {
	buckets [len(LatencyBounds) + 1]atomic.Uint64 // the last one is for durations beyond all bounds
	sum     atomic.Int64                          // nanoseconds
}

// LatencyBounds are the upper bounds of the buckets, inclusive.
var LatencyBounds = [...]time.Duration{
	10 * time.Microsecond, 25 * time.Microsecond, 50 * time.Microsecond,
	100 * time.Microsecond, 250 * time.Microsecond, 500 * time.Microsecond,
	time.Millisecond, 2500 * time.Microsecond, 5 * time.Millisecond,
	10 * time.Millisecond, 25 * time.Millisecond, 50 * time.Millisecond,
	100 * time.Millisecond, 250 * time.Millisecond, time.Second, 5 * time.Second,
}

// Observe counts a duration.
func (l *Latencies) Observe(d time.Duration) {
	i := 0
	for i < len(LatencyBounds) && d > LatencyBounds[i] {
		i++
	}
	l.buckets[i].Add(1)
	l.sum.Add(int64(d))
}

// Read returns the number of durations, their sum, and for each bound the number of durations
// up to it.
func (l *Latencies) Read() (count uint64, sum time.Duration, upTo [len(LatencyBounds)]uint64) {
	sum = time.Duration(l.sum.Load())
	for i := range l.buckets {
		count += l.buckets[i].Load()
		if i < len(upTo) {
			upTo[i] = count
		}
	}
	return count, sum, upTo
}
