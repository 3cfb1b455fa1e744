package endpoint

import (
	"sync"
	"time"
)

// Breaker is a circuit breaker for a broker that does not answer InitProducerId. Such a broker closes
// the connection, or stays silent until Oncegate closes it. Without the breaker, its clients would
// reconnect for ever and never write anything.
type Breaker struct {
	mu       sync.Mutex
	failures int       // unanswered requests in a row
	last     time.Time // when the last one was counted
}

const (
	// BreakerThreshold is the number of unanswered requests in a row that opens the breaker.
	BreakerThreshold = 3
	// breakerOpenFor is how long such a broker is not asked again.
	breakerOpenFor = 10 * time.Minute
)

// Note records whether the broker has answered a request that was sent at sentAt. Connections that
// break together count once.
func (b *Breaker) Note(sentAt time.Time, answered bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	switch {
	case answered:
		b.failures = 0
	case sentAt.After(b.last):
		b.failures++
		b.last = time.Now()
	}
}

// IsOpen reports whether the breaker is open. The broker should then not be asked.
func (b *Breaker) IsOpen() bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.failures >= BreakerThreshold && time.Since(b.last) < breakerOpenFor
}

// HasFailed reports whether the last request has got no answer.
func (b *Breaker) HasFailed() bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.failures > 0
}
