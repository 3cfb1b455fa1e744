package ledger

import (
	"fmt"
	"testing"
)

func TestATallyListsTheNewestOpenConflicts(t *testing.T) {
	const count = 3 * MaxListed
	rule := Terms{Identity: "id"}
	var log []record
	add := func(id int, outcome Outcome) {
		at := int64(len(log))
		log = append(log, record{Place: Place{0, at}, time: at, fields: map[string]string{"id": fmt.Sprint(id)}, outcome: outcome, made: rule})
	}
	for id := range count {
		add(id, "")
	}
	add(0, "") // a retry moves its conflict to the top
	add(count-1, Dismissed)
	want := []int64{count}
	for offset := int64(count - 2); len(want) < MaxListed; offset-- {
		want = append(want, offset)
	}
	for _, limit := range []int{0, 7, 1000} { // the second takes several pages
		l := New(rule, window, limit)
		feed(l, log, 0)
		var got []int64
		for _, one := range l.Tally().Listed {
			got = append(got, one.Offset)
		}
		if fmt.Sprint(got) != fmt.Sprint(want) {
			t.Errorf("with a limit of %d, it lists %v, want %v", limit, got, want)
		}
	}
}

func TestASearchGivesTheAllClearOnlyIfNothingWasLeftOut(t *testing.T) {
	for bits := range 32 {
		s := Search{IsListed: bits&1 != 0, IsOutdated: bits&2 != 0, HasUnlisted: bits&4 != 0, HasUnread: bits&8 != 0, HasNews: bits&16 != 0}
		if got := s.Answer(); (got == NoneWaits) != (bits == 0) || (got == Waits) != s.IsListed {
			t.Errorf("%+v: %s", s, got)
		}
	}
}
