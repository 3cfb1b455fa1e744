package dedup

import (
	"testing"
	"unsafe"

	"pgregory.net/rapid"
)

// Offsets come back as they were set, however far they lie apart. Only those too far from a
// later one, or behind it, may become unknown. They are never wrong.
func TestOffsets(t *testing.T) {
	rapid.Check(t, func(rt *rapid.T) {
		var o window
		var want []int64
		step := rapid.OneOf(rapid.Int64Range(1, 1000), rapid.Int64Range(unknownDistance-2, unknownDistance+2), rapid.Int64Range(1, 1<<40))
		next := rapid.Int64Range(0, 1<<50).Draw(rt, "first")
		for range rapid.IntRange(1, 40).Draw(rt, "n") {
			if len(want) == MaxInFlight {
				copy(o.distances[:], o.distances[1:])
				want = want[1:]
			}
			switch rapid.SampledFrom([]string{"on", "on", "on", "unknown", "back"}).Draw(rt, "kind") {
			case "on":
				next += step.Draw(rt, "step")
				for i, w := range want {
					if next-w >= unknownDistance {
						want[i] = -1
					}
				}
				want = append(want, next)
			case "unknown":
				want = append(want, -1)
			case "back": // the log was truncated
				next = max(0, next-step.Draw(rt, "step"))
				want = append(want[:0], next)
				o.setOffset(0, next)
				continue
			}
			o.setOffset(len(want)-1, want[len(want)-1])
			for i, w := range want {
				if got := o.offset(i); got != w && got != -1 {
					rt.Fatalf("offset %d is %d, want %d (%v)", i, got, w, want)
				} else if got == -1 && w >= 0 && next-w < unknownDistance && want[len(want)-1] >= 0 {
					rt.Fatalf("offset %d is not known, want %d (%v)", i, w, want)
				}
			}
		}
	})
}

// A window fills exactly one size class of Go's allocator.
func TestWindowSize(t *testing.T) {
	if n := unsafe.Sizeof(window{}); n != 96 {
		t.Errorf("a window takes %d bytes, want 96", n)
	}
}
