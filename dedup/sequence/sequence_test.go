package sequence

import (
	"math"
	"testing"
)

func TestSequencesWrap(t *testing.T) {
	const last = math.MaxInt32
	for _, c := range []struct{ from, steps, to int32 }{{0, 0, 0}, {3, 4, 7}, {last, 1, 0}, {last - 1, 5, 3}, {last, last, last - 1}} {
		if got := Add(c.from, c.steps); got != c.to {
			t.Errorf("Add(%d, %d) = %d, want %d", c.from, c.steps, got, c.to)
		}
		if got := Add(c.to, -c.steps); got != c.from {
			t.Errorf("Add(%d, %d) = %d, want %d", c.to, -c.steps, got, c.from)
		}
		if got := Distance(c.from, c.to); got != c.steps {
			t.Errorf("Distance(%d, %d) = %d, want %d", c.from, c.to, got, c.steps)
		}
	}
	if !AtOrAfter(5, 5) || !AtOrAfter(2, last) || AtOrAfter(last, 2) || AtOrAfter(4, 5) {
		t.Error("AtOrAfter does not follow the wrap")
	}
	if After(5, 5) || !After(2, last) || After(last, 2) || !After(1<<30-1, 0) || After(1<<30, 0) {
		t.Error("After does not follow the wrap")
	}
	if Diff(last, 2) != 3 || Diff(2, last) != -3 || Diff(0, 1<<30) != -1<<30 {
		t.Error("Diff does not take the shorter way")
	}
	if Wrap(last+3) != 2 || Wrap(-1) != last {
		t.Error("Wrap does not wrap")
	}
}
