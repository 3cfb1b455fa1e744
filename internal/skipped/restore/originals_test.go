package restore

import "testing"

func TestOriginalOfALetterWithoutAnOffset(t *testing.T) {
	o := newOriginals(false, 100, []int32{0})
	for _, m := range []message{{at: place{0, 0}, timestamp: 990}, {at: place{1, 50}, timestamp: 800}, {at: place{1, 51}, timestamp: 5}} {
		o.stored(m)
	}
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
	if newOriginals(true, 100, []int32{0}).keeps(message{at: place{0, -1}, timestamp: 1000}) {
		t.Error("compaction may have removed any original")
	}
}
