// Package budget limits the memory and the connections that clients share. It knows no session.
package budget

import (
	"context"
	"slices"
	"sync"
)

// Budget is the memory for requests in flight, in bytes.
//
// The memory of a large frame is taken in steps, as its bytes arrive. Several frames that each
// hold a part could then wait for each other for ever. So one of them at a time is favoured:
// it may take more than there is. The budget is exceeded by one frame at most, as in Kafka's
// own pool (SimpleMemoryPool).
//
// The last quarter is reserved for machines that use less than half of the budget. If large
// frames of another machine have taken it, those machines get as much on top.
type Budget struct {
	size int64

	mu       sync.Mutex
	used     int64
	excess   int64    // the part of used that single machines have beyond three quarters of size
	waiting  []*claim // the oldest first
	favoured any      // its frame may take more than there is
}

// claim is a request for memory that waits.
type claim struct {
	need    int64
	of      *Share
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
func (b *Budget) TryAcquire(n int64, of *Share) bool { return b.TryWithin(n, b.size, of) }

// TryWithin takes n bytes if nobody waits and no more than limit bytes are in use afterwards.
func (b *Budget) TryWithin(n, limit int64, of *Share) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	if len(b.waiting) > 0 || b.used-b.excess+n > limit || b.isGreedy(n, of) {
		return false
	}
	b.use(n, of)
	return true
}

// isGreedy reports whether n more bytes for one machine would take memory that is reserved for
// others. A machine that uses none may take a frame of any size; mu is held.
func (b *Budget) isGreedy(n int64, of *Share) bool {
	return of != nil && of.bytes > 0 && of.bytes+n > b.size/2 && b.used+n > b.size/4*3
}

// use adds n bytes to what is used; n is negative when they are given back; mu is held.
func (b *Budget) use(n int64, of *Share) {
	b.used += n
	if of != nil {
		b.excess -= max(0, of.bytes-b.size/4*3)
		of.bytes += n
		b.excess += max(0, of.bytes-b.size/4*3)
	}
}

// Acquire takes n bytes. It waits until they are free, or ctx ends.
//
// holder is nil, or stands for a frame that holds some memory already. Such a frame doesn't wait
// behind those that hold none. It may also become the favoured one, until Done. Holders are
// compared with ==, so a nil pointer counts as a holder.
func (b *Budget) Acquire(ctx context.Context, n int64, of *Share, holder any) error {
	c := &claim{need: n, of: of, holder: holder, granted: make(chan struct{})}
	b.mu.Lock()
	b.waiting = append(b.waiting, c)
	b.grant()
	b.mu.Unlock()
	select {
	case <-c.granted:
		return nil
	case <-ctx.Done():
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	if i := slices.Index(b.waiting, c); i >= 0 {
		b.waiting = slices.Delete(b.waiting, i, i+1)
	} else {
		b.use(-n, of) // it was granted meanwhile
	}
	b.grant()
	return ctx.Err()
}

// Release gives n bytes back.
func (b *Budget) Release(n int64, of *Share) {
	if n == 0 {
		return
	}
	b.mu.Lock()
	b.use(-n, of)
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

// grant gives memory to those that wait, in the order in which they came; mu is held.
//
// A claim that can't be met yet holds up the later claims of frames that hold nothing. If it
// can't be met only because its machine uses too much, it holds up only the claims of that
// machine.
func (b *Budget) grant() {
	if len(b.waiting) == 0 {
		return
	}
	full, greedy := false, (*Share)(nil)
	b.waiting = slices.DeleteFunc(b.waiting, func(c *claim) bool {
		if c.holder == nil && (full || c.of != nil && c.of == greedy) {
			return false
		}
		served := b.serves(c)
		switch {
		case served || c.holder != nil:
		case b.isGreedy(c.need, c.of):
			greedy = c.of
		default:
			full = true
		}
		return served
	})
}

// serves meets a claim if it can, and reports whether it did; mu is held.
func (b *Budget) serves(c *claim) bool {
	if b.used-b.excess+c.need > b.size || b.isGreedy(c.need, c.of) {
		if c.holder == nil || b.favoured != c.holder && (b.favoured != nil || b.used > b.size) {
			return false
		}
		b.favoured = c.holder
	}
	b.use(c.need, c.of)
	close(c.granted)
	return true
}
