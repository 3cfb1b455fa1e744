package budget

import (
	"context"
	"runtime"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/oncegate/oncegate/test/kit/dice"
)

// The clients of one machine may use all memory except the last quarter. They must not block
// others.
func TestNoMachineTakesAllMemory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, one, other := New(100), new(Share), new(Share)
		for _, c := range []struct {
			what string
			n    int64
			of   *Share
			want bool
		}{
			{"the first", 60, one, true},
			{"more than three quarters", 16, one, false},
			{"another machine's", 16, other, true},
		} {
			expect(t, c.what, b.TryAcquire(c.n, c.of), c.want)
		}
		had := make(chan error)
		go func() { had <- b.Acquire(t.Context(), 10, one, nil) }()
		synctest.Wait()
		expect(t, "it waits", b.IsAwaited(), true)
		expect(t, "another machine does not wait", b.Acquire(t.Context(), 20, other, nil), nil)
		b.Release(36, other)
		expect(t, "its turn", <-had, nil)
		b.Release(70, one)
		expect(t, "left", b.Used()+one.bytes+other.bytes, 0)
	})
}

// Large frames that arrive in pieces may take more memory than there is. Other machines still
// get the last quarter.
func TestLargeFramesLeaveOthersTheirMemory(t *testing.T) {
	b, one, other := New(100), new(Share), new(Share)
	expect(t, "parts of frames", b.TryAcquire(60, one), true)
	for range 2 {
		frame := new(int)
		expect(t, "the rest of a frame", b.Acquire(t.Context(), 30, one, frame), nil)
		b.Done(frame)
	}
	expect(t, "in use", b.Used(), 120)
	expect(t, "another machine's", b.TryAcquire(25, other), true)
	expect(t, "more than the quarter", b.TryAcquire(1, other), false)
	b.Release(25, other)
	b.Release(120, one)
	expect(t, "all is free again", b.TryAcquire(100, nil), true)
}

// Frames of several machines arrive in pieces. Together they are far larger than the memory.
// All of them must arrive, whatever their size.
func TestFramesOfSeveralMachines(t *testing.T) {
	const size, frames, first, stepUp = 1000, 100, 60, 8
	b := New(size)
	ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
	defer cancel()
	var sending sync.WaitGroup
	all := dice.New(t)
	for _, of := range []*Share{nil, new(Share), new(Share), new(Share)} {
		for range 20 {
			random := all.Split()
			sending.Go(func() {
				for range frames {
					whole, cost, step := int64(1+random.Roll(size)), int64(0), int64(first)
					frame, holder := new(int), any(nil)
					for ; cost < whole; step *= stepUp {
						next := step
						if whole < 2*next {
							next = whole
						}
						if err := b.Acquire(ctx, next-cost, of, holder); err != nil {
							t.Error(err)
							break
						}
						cost, holder = next, frame
						runtime.Gosched()
					}
					if used := b.Used(); used > 2*size+size/4 {
						t.Errorf("%d of %d are in use", used, size)
					}
					b.Done(frame)
					b.Release(cost, of)
				}
			})
		}
	}
	sending.Wait()
	expect(t, "left", b.Used(), 0)
}

// A machine that uses much memory gets more in the order in which its clients asked. Small
// requests must not delay a large one for ever.
func TestSmallRequestsDoNotOvertake(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, one := New(100), new(Share)
		expect(t, "the first", b.TryAcquire(60, one), true)
		large := make(chan error)
		go func() { large <- b.Acquire(t.Context(), 30, one, nil) }()
		synctest.Wait()
		expect(t, "it waits", b.IsAwaited(), true)
		soon, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
		defer cancel()
		expect(t, "a small one behind it", b.Acquire(soon, 5, one, nil), context.DeadlineExceeded)
		b.Release(20, one)
		expect(t, "the large one's turn", <-large, nil)
	})
}

func expect[T comparable](t *testing.T, what string, got, want T) {
	t.Helper()
	if got != want {
		t.Errorf("%s: got %v, want %v", what, got, want)
	}
}
