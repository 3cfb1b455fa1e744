// Package intake limits how much Oncegate reads from a client. The limits are the memory budget and the
// kernel's receive buffer. The rest waits at the client, which slows the client down.
package intake

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/oncegate/oncegate/internal/kafka/frame"
	"github.com/oncegate/oncegate/proxy/conn/budget"
)

// Reader takes memory from the budget for the frames of one client. Only the goroutine that reads the
// frames may use it, except for Release.
type Reader struct {
	Ctx    context.Context
	Frames *frame.Reader
	Budget *budget.Budget
	Share  *budget.Share // of the client's machine
	Flush  func()        // is called before waiting for memory
	Waits  *atomic.Uint64

	taking bool // the current frame has waited for more memory; see Done

	held  atomic.Int64 // all the memory that the client has
	extra atomic.Int64 // the part of it that is extra memory
}

// A client that has no more than modestBytes in flight does not wait behind those that have used up the
// budget. It gets extra memory.
const modestBytes = 64 << 10

// A frame may hold up to stepUp times as much memory as the bytes of it that have arrived.
const stepUp = 8

// A frame of up to 1/smallShare of the budget may take its memory at once.
const smallShare = 64

// TakeInSteps takes the memory for a frame that has not arrived completely. It takes it in steps,
// as the bytes arrive: a client that only announces large frames must not starve the others. A
// smaller frame gets all its memory at once while half of the budget is free, since each step
// costs a copy.
func (r *Reader) TakeInSteps(size int64) (cost int64, err error) {
	if err := r.Frames.Need(frame.MinChunk); err != nil {
		return 0, err
	}
	if size <= r.Budget.Size()/smallShare && r.TakeIfPlenty(size) {
		return size, nil
	}
	for arrived := int64(frame.MinChunk); cost < size; arrived = cost {
		next := arrived * stepUp
		if size < 2*next {
			next = size // this saves a copy
		}
		err = r.take(next-cost, cost > 0, size <= modestBytes)
		if err == nil {
			cost = next
			err = r.Frames.Need(int(cost))
		}
		if err != nil {
			r.Release(cost)
			return 0, err
		}
	}
	return cost, nil
}

// Take takes memory from the budget. While there is none, Oncegate does not read from the
// client, which slows the client down. more is set if the current frame holds some memory
// already.
func (r *Reader) Take(n int64, more bool) error { return r.take(n, more, true) }

// take is Take. mayBeModest is false for the beginning of a large frame, which gets no extra memory.
func (r *Reader) take(n int64, more, mayBeModest bool) error {
	if r.Budget.TryAcquire(n, r.Share) || mayBeModest && r.takeExtra(n) {
		r.held.Add(n)
		return nil
	}
	r.Flush()
	r.Waits.Add(1)
	var holder any
	if more {
		holder = r
		r.taking = true
	}
	began := time.Now()
	err := r.Budget.Acquire(r.Ctx, n, r.Share, holder)
	r.Frames.Excuse(time.Since(began))
	if err == nil {
		r.held.Add(n)
	}
	return err
}

func (r *Reader) takeExtra(n int64) bool {
	if r.held.Load()+n > modestBytes || !r.Budget.TryExtra(n) {
		return false
	}
	r.extra.Add(n)
	return true
}

// TakeIfPlenty takes n bytes without waiting, if half of the budget stays free. It reports whether it
// did.
func (r *Reader) TakeIfPlenty(n int64) bool {
	if !r.Budget.TryWithin(n, r.Budget.Size()/2, r.Share) {
		return false
	}
	r.held.Add(n)
	return true
}

// Done tells the budget that the current frame needs no more memory. Until then, it may be the one
// frame that is allowed to exceed the budget.
func (r *Reader) Done() {
	if r.taking {
		r.taking = false
		r.Budget.Done(r)
	}
}

// Release gives memory back, extra memory first.
func (r *Reader) Release(cost int64) {
	r.held.Add(-cost)
	for extra := r.extra.Load(); extra > 0 && cost > 0; extra = r.extra.Load() {
		if n := min(extra, cost); r.extra.CompareAndSwap(extra, extra-n) {
			r.Budget.ReleaseExtra(n)
			cost -= n
		}
	}
	r.Budget.Release(cost, r.Share)
}
