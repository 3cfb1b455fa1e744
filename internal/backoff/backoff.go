// Package backoff provides the pauses between the retries of a request.
package backoff

import (
	"context"
	"time"
)

const (
	first   = 10 * time.Millisecond
	longest = 500 * time.Millisecond
)

// Pauses are the pauses between the attempts of one task. They double from 10 to 500 ms. The zero value
// is ready for use.
type Pauses struct{ last time.Duration }

// Wait pauses. It returns false if ctx ends meanwhile. It returns false at once if the pause would end
// after the deadline. A zero deadline means none.
func (p *Pauses) Wait(ctx context.Context, deadline time.Time) bool {
	p.last = min(max(first, 2*p.last), longest)
	if !deadline.IsZero() && time.Now().Add(p.last).After(deadline) {
		return false
	}
	return Sleep(ctx, p.last)
}

// Sleep pauses for d. It returns false if ctx ends meanwhile.
func Sleep(ctx context.Context, d time.Duration) bool {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-timer.C:
		return true
	case <-ctx.Done():
		return false
	}
}

// NextLook returns the pause before the next look at something in this process that gives no signal.
func NextLook(last time.Duration) time.Duration { return min(last+last/2, 20*time.Millisecond) }
