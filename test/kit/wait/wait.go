// Package wait lets tests wait for an event instead of for a time.
package wait

import (
	"context"
	"testing"
	"time"
)

// Limit is how long a test waits for something that must happen. It only ends a test that
// would hang, so it is long enough for a machine that is very busy.
const Limit = 40 * time.Second

// Until returns as soon as holds reports true. If that takes longer than Limit, it ends the test.
func Until(tb testing.TB, what string, holds func() bool) {
	tb.Helper()
	if !For(Limit, holds) {
		tb.Fatalf("timed out waiting until %s", what)
	}
}

// For calls holds until it reports true, or until limit has passed. It returns the last result.
// The pauses between calls grow from 1 to 50 ms.
func For(limit time.Duration, holds func() bool) bool {
	end := time.Now().Add(limit)
	for pause := time.Millisecond; ; pause = min(pause*3/2, 50*time.Millisecond) {
		last := !time.Now().Before(end) // a process that was suspended gets one more look
		if holds() {
			return true
		}
		if last {
			return false
		}
		time.Sleep(pause)
	}
}

// Quick calls measure once, and fails if it returns more than limit. Long pauses of this process don't
// count, so it suits only code that runs in the test's own process.
func Quick(tb testing.TB, what string, limit time.Duration, measure func() time.Duration) {
	tb.Helper()
	var took time.Duration
	stood := standstill(func() { took = measure() })
	if took-stood > limit {
		tb.Errorf("%s took %v, want at most %v; the process stood still for %v", what, took, limit, stood)
	}
}

// Undisturbed is for a check that a limit of a second or more in the code can spoil. It fails if
// attempt does, unless this process has stood still for over half a second meanwhile. Then it calls attempt
// again, up to five times. So a fault that shows only sometimes gets no second chance.
func Undisturbed(tb testing.TB, attempt func() error) {
	tb.Helper()
	for n := 1; ; n++ {
		var err error
		if stood := standstill(func() { err = attempt() }); err == nil {
			return
		} else if stood <= time.Second/2 || n == 5 {
			tb.Error(err)
			return
		}
	}
}

// standstill calls f, and returns the sum of the long pauses that the process had meanwhile.
func standstill(f func()) time.Duration {
	const beat, long = 10 * time.Millisecond, 200 * time.Millisecond
	running, end := context.WithCancel(context.Background())
	defer end()
	last, result := time.Now(), make(chan time.Duration, 1)
	go func() {
		var sum time.Duration
		for over := false; !over; {
			over = running.Err() != nil
			time.Sleep(beat)
			pause := time.Since(last)
			if last = last.Add(pause); pause > long {
				sum += pause
			}
		}
		result <- sum
	}()
	f()
	end()
	return <-result
}
