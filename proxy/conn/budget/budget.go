// Package budget limits the memory and the connections that clients share. It does not depend on sessions.
package budget

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
)

// Budget is the memory for requests in flight, in bytes.
//
// The memory of a large frame is taken in steps, as its bytes arrive. Several frames that each hold a
// part could then wait for each other for ever. So one of them at a time is favoured: it may exceed the
// budget. The budget is exceeded by one frame at most, as in Kafka's SimpleMemoryPool.
//
// A request that needs more than the whole budget gets its memory when no other request has any.
//
// The last quarter is reserved for machines that use less than half of the budget. If another machine's
// large frames have taken part of that quarter, the budget grows by that part.
type Budget struct {
	size  int64
	extra atomic.Int64 // the used part of the extra memory; see TryExtra

	mu       sync.Mutex
	used     int64
	excess   int64     // the part of used that single machines have beyond three quarters of size
	waiting  []*waiter // the oldest first
	favoured any       // the holder whose frame may exceed the budget
}

// waiter is a call of Acquire that waits for memory.
type waiter struct {
	need    int64
	share   *Share
	holder  any // nil if its frame holds no memory yet
	granted chan struct{}
}

// New returns a budget of size bytes.
func New(size int64) *Budget { return &Budget{size: size} }

// Size returns how many bytes there are.
func (b *Budget) Size() int64 { return b.size }

// Used returns how many bytes are in use.
func (b *Budget) Used() int64 {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.used
}

// IsScarce reports whether all memory is used, or somebody waits for some.
func (b *Budget) IsScarce() bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return len(b.waiting) > 0 || b.used >= b.size
}

// IsAwaited reports whether somebody waits for memory.
func (b *Budget) IsAwaited() bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return len(b.waiting) > 0
}

// TryAcquire takes n bytes if they are free and nobody waits.
func (b *Budget) TryAcquire(n int64, share *Share) bool { return b.TryWithin(n, b.size, share) }

// TryWithin takes n bytes if nobody waits and no more than limit bytes are in use afterwards.
func (b *Budget) TryWithin(n, limit int64, share *Share) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	if len(b.waiting) > 0 || b.used-b.excess+n > limit || b.isGreedy(n, share) {
		return false
	}
	b.use(n, share)
	return true
}

// The extra memory comes on top of the budget, and has 1/extraShare of its size.
const extraShare = 16

// TryExtra takes n bytes of the extra memory if they are free. Nobody waits for that memory.
func (b *Budget) TryExtra(n int64) bool {
	if b.extra.Add(n) <= b.size/extraShare {
		return true
	}
	b.ReleaseExtra(n)
	return false
}

// ReleaseExtra gives n bytes of the extra memory back.
func (b *Budget) ReleaseExtra(n int64) { b.extra.Add(-n) }

// isGreedy reports whether n more bytes for one machine would take memory that is reserved for
// others. A machine that uses no memory may take a frame of any size. The caller holds mu.
func (b *Budget) isGreedy(n int64, share *Share) bool {
	return share != nil && share.bytes > 0 && share.bytes+n > b.size/2 && b.used+n > b.size/4*3
}

// use adds n bytes to the used memory. n is negative when memory is given back. The caller holds mu.
func (b *Budget) use(n int64, share *Share) {
	b.used += n
	if share != nil {
		b.excess -= max(0, share.bytes-b.size/4*3)
		share.bytes += n
		b.excess += max(0, share.bytes-b.size/4*3)
	}
}

// Acquire takes n bytes. It waits until they are free, or ctx ends.
//
// holder is nil, or identifies a frame that already holds some memory. Such a frame does not queue
// after frames that hold none. It may also become the favoured one, until Done. Holders are compared
// with ==, so a nil pointer counts as a holder.
func (b *Budget) Acquire(ctx context.Context, n int64, share *Share, holder any) error {
	w := &waiter{need: n, share: share, holder: holder, granted: make(chan struct{})}
	b.mu.Lock()
	b.waiting = append(b.waiting, w)
	b.grant()
	b.mu.Unlock()
	select {
	case <-w.granted:
		return nil
	case <-ctx.Done():
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	if i := slices.Index(b.waiting, w); i >= 0 {
		b.waiting = slices.Delete(b.waiting, i, i+1)
	} else {
		b.use(-n, share) // it was granted meanwhile
	}
	b.grant()
	return ctx.Err()
}

// Release gives n bytes back.
func (b *Budget) Release(n int64, share *Share) {
	if n == 0 {
		return
	}
	b.mu.Lock()
	b.use(-n, share)
	b.grant()
	b.mu.Unlock()
}

// Done records that a holder's frame needs no more memory.
func (b *Budget) Done(holder any) {
	b.mu.Lock()
	if b.favoured == holder {
		b.favoured = nil
		b.grant()
	}
	b.mu.Unlock()
}

// grant gives memory to the waiters, oldest first. The caller holds mu.
//
// A waiter that can't be served yet blocks the later waiters whose frames hold no memory. If the only
// reason is that its machine uses too much, it blocks only the waiters of that machine.
func (b *Budget) grant() {
	if len(b.waiting) == 0 {
		return
	}
	full := false     // an earlier waiter lacks memory
	var greedy *Share // the machine of an earlier waiter that uses too much
	b.waiting = slices.DeleteFunc(b.waiting, func(w *waiter) bool {
		if w.holder == nil && (full || w.share != nil && w.share == greedy) {
			return false
		}
		served := b.tryServe(w)
		switch {
		case served || w.holder != nil: // it blocks nobody
		case b.isGreedy(w.need, w.share):
			greedy = w.share
		default:
			full = true
		}
		return served
	})
}

// tryServe gives a waiter its memory if it can, and reports whether it did. The caller holds mu.
func (b *Budget) tryServe(w *waiter) bool {
	fits := b.used == 0 || b.used-b.excess+w.need <= b.size
	if !fits || b.isGreedy(w.need, w.share) {
		// Only the favoured frame may exceed the budget.
		if w.holder == nil {
			return false
		}
		if b.favoured != w.holder && (b.favoured != nil || b.used > b.size) {
			return false
		}
		b.favoured = w.holder
	}
	b.use(w.need, w.share)
	close(w.granted)
	return true
}
