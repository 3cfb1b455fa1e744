package recipes

import (
	"strconv"
	"strings"
	"testing"
)

// tally compares what a topic holds with what a program meant to send.
type tally struct {
	meant      int
	duplicates int // copies too many, also of events that nobody meant
	missing    int
}

// count tallies events by their names. A name may be meant several times.
func count(meant, stored []string) tally {
	surplus := make(map[string]int)
	for _, name := range stored {
		surplus[name]++
	}
	for _, name := range meant {
		surplus[name]--
	}
	c := tally{meant: len(meant)}
	for _, n := range surplus {
		c.duplicates += max(n, 0)
		c.missing += max(-n, 0)
	}
	return c
}

// numbers returns the names of n events.
func numbers(n int) (names []string) {
	for i := range n {
		names = append(names, strconv.Itoa(i+1)) // the id 0 is not protected
	}
	return names
}

// stopped checks that Oncegate has stopped all duplicates, and reports the row.
func stopped(t *testing.T, label string, alone, gated tally) {
	t.Helper()
	if gated.duplicates > 0 {
		t.Errorf("%s: %d duplicates through Oncegate", label, gated.duplicates)
	}
	nothingLost(t, label, alone, gated)
	report(t, label, alone, gated)
}

// nothingLost checks that the control shows duplicates, and that no side lacks an event.
func nothingLost(t *testing.T, label string, alone, gated tally) {
	t.Helper()
	if alone.duplicates == 0 || alone.missing > 0 {
		t.Errorf("%s: the control must have duplicates and lack nothing, but has %+v", label, alone)
	}
	if gated.missing > 0 {
		t.Errorf("%s: %d of %d events are missing through Oncegate", label, gated.missing, gated.meant)
	}
}

func TestCount(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		meant, stored string
		want          tally
	}{
		{"a b", "b a", tally{meant: 2}},
		{"a b", "a a", tally{meant: 2, duplicates: 1, missing: 1}},
		{"a a a", "a", tally{meant: 3, missing: 2}},
		{"a", "a z", tally{meant: 1, duplicates: 1}},
	} {
		if got := count(strings.Fields(c.meant), strings.Fields(c.stored)); got != c.want {
			t.Errorf("meant %q, stored %q: got %+v, want %+v", c.meant, c.stored, got, c.want)
		}
	}
}
