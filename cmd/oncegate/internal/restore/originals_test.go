package restore

import (
	"testing"

	"github.com/oncegate/oncegate/internal/audit"
)

func TestOriginalOfALetterWithoutAnOffset(t *testing.T) {
	o := newOriginals(false, 100)
	firsts := make(firstMessages)
	firsts.see(place{0, 0}, 990)
	firsts.see(place{1, 52}, 6) // the lowest offset counts, and neither the lowest timestamp nor the order of reading
	firsts.see(place{1, 50}, 800)
	firsts.see(place{1, 51}, 5)
	firsts.see(place{3, 70}, 5)
	o.noteRead([]audit.Range{
		{Partition: 0, End: 1},
		{Partition: 1, LogStart: 50, Start: 50, End: 53},
		{Partition: 2, LogStart: 60, Start: 60, End: 60},
		{Partition: 3, Start: 70, End: 71},
	}, 500, firsts)
	for name, c := range map[string]struct {
		letter message
		want   bool
	}{
		"its partition has lost nothing":          {message{at: place{0, -1}, timestamp: 1000}, true},
		"its partition reaches back for a window": {message{at: place{1, -1}, timestamp: 901}, true},
		"its partition begins within the window":  {message{at: place{1, -1}, timestamp: 900}, false},
		"its partition has lost all":              {message{at: place{2, -1}, timestamp: 1000}, false},
		"its whole window was read":               {message{at: place{3, -1}, timestamp: 600}, true},
		"its window was read in part":             {message{at: place{3, -1}, timestamp: 599}, false},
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
