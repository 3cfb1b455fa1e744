package stats

import (
	"testing"
	"time"
)

func TestLatencyBuckets(t *testing.T) {
	var l Latencies
	for _, d := range []time.Duration{0, LatencyBounds[0], LatencyBounds[0] + 1, time.Hour} {
		l.Observe(d)
	}
	count, sum, upTo := l.Read()
	expect(t, "count", count, 4)
	expect(t, "sum", sum, 2*LatencyBounds[0]+1+time.Hour)
	expect(t, "up to the first bound", upTo[0], 2)
	expect(t, "up to the last bound", upTo[len(upTo)-1], 3)
	expect(t, "allocations", testing.AllocsPerRun(100, func() { l.Observe(time.Millisecond) }), 0)
}

func expect[T comparable](t *testing.T, what string, got, want T) {
	t.Helper()
	if got != want {
		t.Errorf("%s: got %v, want %v", what, got, want)
	}
}
