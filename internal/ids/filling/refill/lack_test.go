package refill

import (
	"testing"

	"github.com/oncegate/oncegate/dedup/ids"
)

func TestOnlyRecordsOfTheWindowAreLacking(t *testing.T) {
	const now = 10_000
	terms := Terms{Window: 3200}
	var g Growth
	for at := range int64(now + 1) { // a record's offset is its time
		g.Note(terms, at, at)
	}
	if len(g.seen) > sightingsPerWindow+1 {
		t.Errorf("%d sightings are kept", len(g.seen))
	}
	for before, want := range map[int64]int64{0: 0, 6800: 0, 6850: 0, 7050: 7100, now + 5: now} {
		if got := g.Judge(terms, Lack{Before: before}, now).Until; got != want {
			t.Errorf("records before %d are lacking until %d", before, got)
		}
	}
	for _, c := range []struct{ start, oldest, retention, known int64 }{
		{9000, 9000, 1000, 9000}, {6800, 5000, 1000, 6800}, {5000, 5000, 1000, 6800}, {9000, 9000, -1, 6800}, {9000, 9000, 3200, 6800},
	} {
		if got := terms.KnownSince(now, g.LackAt(terms, c.start, c.oldest, c.retention, now).Until, now); got != c.known {
			t.Errorf("%+v: known since %d", c, got)
		}
	}
	if terms.KnownSince(0, now, now) != now-terms.Window {
		t.Error("a store that has seen the whole window lacks ids")
	}
}

func TestAnOldTimestampIsNoLackWhileTheTopicIsFollowed(t *testing.T) {
	var c Chunk
	l := Learner{Window: 1000}
	for i, at := range []int64{4900, 1} {
		l.Add(&c, &Record{ID: ids.ID{1}, End: int64(i + 1), Timestamp: at}, 5000)
	}
	if early, late := (Lack{}).After(&c, true), (Lack{}).After(&c, false); early != (Lack{2, 5000}) || late != (Lack{Before: 2}) {
		t.Errorf("got %+v and %+v", early, late)
	}
}

func TestLooksAfterAGapBeginSoonAndBecomeRare(t *testing.T) {
	for sinceGap, want := range map[int64]int64{0: 0, 4000: 4000, 600_000: 60_000} {
		if got := (Terms{Window: 86_400_000}).SightingPause(sinceGap); got != want {
			t.Errorf("%d ms after a gap, the pause is %d ms", sinceGap, got)
		}
	}
}
