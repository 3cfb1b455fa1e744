package planted

import (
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
