package stats

import (
	"fmt"
	"maps"
	"testing"
)

func TestRuleIsDoubtedByItsNewestRecords(t *testing.T) {
	t.Parallel()
	lack := Lack{"json:id", "is missing"}
	type batch struct{ good, suspect int }
	for name, c := range map[string]struct {
		batches          []batch
		noIDs, conflicts bool
	}{
		"too few to tell":        {[]batch{{0, 9}}, false, false},
		"all":                    {[]batch{{0, 9}, {0, 1}}, true, true},
		"a tenth":                {[]batch{{90, 10}}, false, true},
		"a few among many":       {[]batch{{5000, 20}}, false, false},
		"after a long good time": {[]batch{{1_000_000, 0}, {0, 600}, {0, 600}}, true, true},
		"repaired":               {[]batch{{0, 5000}, {600, 0}, {600, 0}}, false, false},
	} {
		var r Rule
		for _, b := range c.batches {
			r.NoteIDs(b.good, b.suspect, lack)
			r.Add(Tally{Stored: uint64(b.good), LeftOut: uint64(b.suspect), Conflicts: uint64(b.suspect)})
		}
		if _, d := r.Read(); (d.NoIDs == "json:id is missing") != c.noIDs || d.Conflicts != c.conflicts {
			t.Errorf("%s: the doubts are %+v", name, d)
		}
	}
}

func TestOnlyRulesThatStayAreKept(t *testing.T) {
	t.Parallel()
	var all Rules
	stays, goes := RuleName{"a", "header:", "id"}, RuleName{"b", "key", ""}
	all.Of(stays).Add(Tally{Stored: 1})
	all.Of(goes).Add(Tally{Stored: 1})
	all.Keep([]RuleName{stays})
	for name, want := range map[RuleName]uint64{stays: 1, goes: 0} {
		if got, _ := all.Of(name).Read(); got.Stored != want {
			t.Errorf("%s has %d, want %d", name, got.Stored, want)
		}
	}
}

func TestCountedIsBounded(t *testing.T) {
	t.Parallel()
	var c Counted
	for place := range uint64(5 * maxCounted) {
		c.Add(place, 2)
	}
	const recent = 4 * maxCounted
	if got := fmt.Sprint(c.Add(recent, 2), c.Add(recent, 3), c.Add(recent, 1), c.Add(0, 2)); got != "0 1 0 2" {
		t.Errorf("the fresh records are %s", got)
	}
	if n := len(maps.Collect(c.counts.All)); n > 2*maxCounted {
		t.Errorf("%d batches are remembered", n)
	}
}

func TestLastRepeatsComeFirst(t *testing.T) {
	t.Parallel()
	var r Repeats
	for offset := range int64(50) {
		r.Add(Repeat{Offset: offset})
	}
	if last := r.Last(); len(last) != MostRepeats || last[0].Offset != 49 || last[MostRepeats-1].Offset != 50-MostRepeats {
		t.Errorf("the last are %v", last)
	}
}
