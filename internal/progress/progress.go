// Package progress tells a server that is slow from one that is down.
//
// A fixed deadline does not suit work that grows, such as a queue after an outage. The work fails although the server keeps
// answering, and its retry makes the queue longer. So such work ends only after a time without any progress.
package progress

import (
	"context"
	"sync/atomic"
	"time"
)

// Watch remembers the last progress of a server. It is safe for concurrent use, and the zero value is ready for use.
type Watch struct {
	last atomic.Pointer[time.Time]
}

// Note records progress.
func (w *Watch) Note() { w.last.Store(new(time.Now())) }

// Limit returns a context that ends once there was no progress for the given time, counted from this call at the earliest.
// Its context.Cause is then cause. The caller must call cancel.
func (w *Watch) Limit(parent context.Context, silence time.Duration, cause error) (_ context.Context, cancel func()) {
	ctx, end := context.WithCancelCause(parent)
	first := time.AfterFunc(silence, func() {
		w.awaitSilence(ctx, silence)
		end(cause)
	})
	return ctx, func() {
		first.Stop()
		end(nil)
	}
}

// awaitSilence returns when the last progress is so old, or when ctx ends.
func (w *Watch) awaitSilence(ctx context.Context, silence time.Duration) {
	for {
		last := w.last.Load()
		if last == nil || time.Since(*last) >= silence {
			return
		}
		select {
		case <-time.After(silence - time.Since(*last)):
		case <-ctx.Done():
			return
		}
	}
}
