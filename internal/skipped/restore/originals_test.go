package restore

import (
	"math"
	"testing"
)

func TestOriginalOfALetterWithoutAnOffset(t *testing.T) {
	o := newOriginals(false, 100)
	o.reachesBack(0, math.MinInt64)
	o.reachesBack(1, 800)
	for name, c := range map[string]struct {
		letter message
		want   bool
	}{
		"its partition has lost nothing":          {message{at: place{0, -1}, timestamp: 1000}, true},
		"its partition reaches back for a window": {message{at: place{1, -1}, timestamp: 901}, true},
		"its partition begins within the window":  {message{at: place{1, -1}, timestamp: 900}, false},
		"its partition has lost all":              {message{at: place{2, -1}, timestamp: 1000}, false},
	} {
		if got := o.keeps(c.letter); got != c.want {
			t.Errorf("%s: %t", name, got)
		}
	}
	o.compacted = true
	if o.keeps(message{at: place{0, -1}, timestamp: 1000}) {
		t.Error("compaction may have removed any original")
	}
}
