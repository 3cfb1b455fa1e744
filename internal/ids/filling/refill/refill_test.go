package refill

import (
	"testing"

	"github.com/oncegate/oncegate/dedup/ids"
)

func TestRoom(t *testing.T) {
	enforced, observed := Terms{}, Terms{Observes: true}
	if !enforced.HasRoom(7000, 10_000, 5, FirstReading, 0.8) || enforced.HasRoom(7000, 10_000, 6, FirstReading, 0.8) || !enforced.HasRoom(7000, 0, 6, FirstReading, 0.8) {
		t.Error("an enforced rule does not stop at 80 % of a limit")
	}
	if !enforced.HasRoom(8500, 10_000, 5, LaterReading, 0.8) || enforced.HasRoom(8500, 10_000, 6, LaterReading, 0.8) || observed.HasRoom(4000, 10_000, 6, LaterReading, 0.8) {
		t.Error("following must go on to 95 %, but only under enforce")
	}
	if !observed.HasRoom(4000, 10_000, 5, FirstReading, 0.8) || observed.HasRoom(4000, 10_000, 6, FirstReading, 0.8) {
		t.Error("a rule that observes does not stop at half")
	}
	if !enforced.HasRoom(4000, 10_000, 5, Unused, 0.8) || enforced.HasRoom(4000, 10_000, 6, Unused, 0.8) {
		t.Error("a topic that only others write does not stop at half")
	}
}

func TestOnlyAMissingOrTruncatedBookmarkBeginsAgain(t *testing.T) {
	if !MustBegin(NoBookmark, 0) || !MustBegin(11, 10) || MustBegin(10, 10) {
		t.Error("MustBegin is wrong")
	}
	fresh, truncated := Start{End: 10}, Start{End: 10, IsTruncated: true}
	if !fresh.Replaces(NoBookmark) || fresh.Replaces(11) || !truncated.Replaces(11) || truncated.Replaces(5) || (Start{Offset: -1}).Replaces(NoBookmark) {
		t.Error("Replaces is wrong")
	}
}

func TestNoIDOutlivesItsWindow(t *testing.T) {
	const now, window = 1_000_000, 60_000
	trial, enforced := Terms{Window: window, Observes: true}, Terms{Window: window}
	if trial.FillsSharedStore(true) || !trial.FillsSharedStore(false) || !enforced.FillsSharedStore(true) {
		t.Error("only a trial of ids that return must be left out")
	}
	if (Terms{Window: 2000}).FillsSharedStore(false) {
		t.Error("a window that is shorter than a round is filled")
	}
	for _, c := range []struct {
		ahead int64
		ids   int
	}{{1000, 1}, {window / 10, 0}, {window, 0}} {
		var chunk Chunk
		l, r := Learner{Window: window}, Record{Timestamp: now + c.ahead}
		r.ID = ids.ID{1}
		if l.Add(&chunk, &r, now); len(chunk.IDs) != c.ids {
			t.Errorf("%+v: got %d ids", c, len(chunk.IDs))
		}
	}
}

// The timestamp was half a window ahead, and the batch has no date. This process has seen the log grow.
func TestAWindowBeginsWhenItsRecordWasSeen(t *testing.T) {
	const now, window = 1_000_000, 60_000
	for seenAt, want := range map[int64]int{0: 1, now - window + 1: 1, now - window: 0} {
		var chunk Chunk
		l, r := Learner{Window: window}, Record{Timestamp: now - window/2, SeenAt: seenAt}
		r.ID = ids.ID{1}
		if l.Add(&chunk, &r, now); len(chunk.IDs) != want || chunk.backdatedAt != 0 {
			t.Errorf("seen at %d: got %+v, want %d ids", seenAt, chunk, want)
		}
	}
}
