package planted

import (
	"sync/atomic"
	"testing"
	"time"
)

// work takes many short steps, so a stall makes it longer.
func work() {
	for range 500 {
		time.Sleep(time.Millisecond)
	}
}

func TestPatient(t *testing.T) { work() }

func TestHasty(t *testing.T) {
	began := time.Now()
	if work(); time.Since(began) > 2*time.Second {
		t.Error("too slow")
	}
}

// It waits for the wrong event.
func TestLucky(t *testing.T) {
	var counted, written atomic.Bool
	go func() {
		counted.Store(true)
		written.Store(true)
	}()
	for !counted.Load() {
	}
	if time.Sleep(time.Millisecond); !written.Load() {
		t.Error("overtaken")
	}
}
