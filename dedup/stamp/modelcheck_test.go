package stamp

import (
	"flag"
	"strings"
	"testing"

	"github.com/oncegate/oncegate/test/kit/dice"
	"github.com/oncegate/oncegate/test/kit/model"
	"github.com/oncegate/oncegate/test/kit/tier"
)

var full = flag.Bool("full", false, "check the whole small worlds instead of a part that takes seconds")

// small describes a world in which few things can happen.
type small struct {
	name                       string
	programs                   []string
	faults, ends, boots, backs int
	sweeps, moves              int
	inTurn, slow, atOnce       bool
	shared                     bool
	bug                        bug
	compaction
	followers
	dialect
}

func (s small) start() *world {
	w := newWorld(s.programs...)
	w.faults, w.ends, w.boots, w.backs, w.inTurn, w.bug = s.faults, s.ends, s.boots, s.backs, s.inTurn, s.bug
	w.sweeps, w.moves, w.slow, w.atOnce = s.sweeps, s.moves, s.slow, s.atOnce
	w.compaction, w.dialect, w.shared = s.compaction, s.dialect, s.shared
	w.followers = s.followers
	return w
}

// check visits every state that can be reached, but no more than most of them.
func (s small) check(limit int) model.Result {
	return model.Check[*world]{Start: s.start, Actions: (*world).actions, Key: (*world).key, Fault: (*world).fault, Most: limit}.Run()
}

// For any content there are never more successes than copies in the log. There are never more
// copies than messages either, except for messages whose success had reached the client before
// it sent them again.
func TestModelCheck_Slow(t *testing.T) {
	tier.SkipUnlessNamed(t)
	worlds := []small{
		{name: "equal messages", programs: []string{"a", "a", "a"}, faults: 1, ends: 1},
		{name: "two records, grouped anew", programs: []string{"a b", "a"}, faults: 1, ends: 1, backs: 1},
		{name: "values of a key", programs: []string{"k:1", "k:2", "k:1"}, faults: 1, ends: 1, inTurn: true},
		{name: "two slots at once", programs: []string{"a", "b", "a b"}, faults: 2, atOnce: true},
		{name: "restart", programs: []string{"a", "a"}, faults: 1, ends: 1, boots: 1},
		{name: "another cluster", programs: []string{"a", "a"}, faults: 1, ends: 1, moves: 1},
	}
	limit := 8000
	if *full {
		worlds = []small{
			{name: "equal messages", programs: []string{"a", "a", "a"}, faults: 1, ends: 2},
			{name: "equal and other messages", programs: []string{"a@1", "b@2", "a@3"}, faults: 1, ends: 2},
			{name: "two records, grouped anew", programs: []string{"a b", "a"}, faults: 2, ends: 1, backs: 1},
			{name: "two equal records", programs: []string{"a a", "a"}, faults: 2, ends: 1},
			{name: "values of a key", programs: []string{"k:1", "k:2", "k:1"}, faults: 2, ends: 2, inTurn: true},
			{name: "two slots at once", programs: []string{"a", "b", "a b"}, faults: 3, ends: 1, atOnce: true},
			{name: "restart", programs: []string{"a", "a", "a"}, faults: 1, ends: 1, boots: 1},
			{name: "another cluster", programs: []string{"a", "a"}, faults: 1, ends: 1, moves: 1},
		}
		limit = 300_000
	}
	for _, s := range worlds {
		r := s.check(limit)
		t.Logf("%s, %d broker faults, %d ends of connections, %d restarts: %v", s.name, s.faults, s.ends, s.boots, r)
		if r.Fault != "" {
			t.FailNow()
		}
	}
}

// The same holds whichever error follows an append, and with a broker that answers duplicates with an
// error. It no longer holds if one of these answers is misread.
func TestModelCheckOfErrors_Slow(t *testing.T) {
	tier.SkipUnlessNamed(t)
	t.Parallel()
	late := small{programs: []string{"a b"}, faults: 2, allErrors: true}
	duplicates := small{programs: []string{"a b"}, faults: 2, ends: 1, duplicates: true}
	for _, s := range []small{late, duplicates} {
		r := s.check(0)
		if t.Logf("%+v: %v", s.dialect, r); !r.All {
			t.FailNow()
		}
	}
	duplicates.bug = anySize
	bugs := map[string]small{"DUPLICATE_SEQUENCE_NUMBER is always taken for a success": duplicates}
	for name, m := range model.Misreadings {
		late.misread = m
		bugs[name] = late
	}
	for name, s := range bugs {
		if r := s.check(0); r.Fault == "" {
			t.Errorf("%s: not found in %v", name, r)
		} else {
			t.Logf("%s: found %v", name, r)
		}
	}
}

// Random walks through worlds that are too large to visit every state. For any content there
// are never more successes than copies in the log, even if questions take long to be answered
// and copies are forgotten at any time.
func TestLongStories_Slow(t *testing.T) {
	tier.SkipUnlessNamed(t)
	limit := 10_000
	if *full {
		limit = 1_000_000
	}
	programs := [][]string{{"a b", "b", "a"}, {"a a", "a", "a"}, {"a b c", "b c", "a b c"}, {"a b", "a b", "a b"}, {"k:1 k:2", "k:2", "k:1"}, {"a@1 b@2", "a@3", "b@1 a@2"}}
	random := dice.New(t)
	for n := range limit {
		w := newWorld(programs[n%len(programs)]...)
		w.faults, w.ends, w.boots, w.backs, w.sweeps, w.slow = random.Roll(8), random.Roll(6), random.Roll(2), random.Roll(3), random.Roll(2), random.Roll(2) == 0
		w.atOnce = random.Roll(2) == 0
		var story []string
		for all := w.actions(); len(all) > 0; all = w.actions() {
			a := all[random.Roll(len(all))]
			story = append(story, a.Name)
			a.Do()
			if fault := w.unpaid(); fault != "" {
				t.Fatalf("%s after\n  %s", fault, strings.Join(story, "\n  "))
			}
		}
	}
}

// The model check finds each planted bug within a few steps.
func TestModelCheckFindsPlantedBugs_Slow(t *testing.T) {
	tier.SkipUnlessNamed(t)
	for name, b := range map[string]bug{
		"an answer that was delivered is taken for unread":    resetIsUnread,
		"a claim comes back though its success was delivered": claimsComeBack,
		"a copy pays for any number of successes":             noOneSpends,
		"out of order is taken for stored":                    errorIsStored,
		"an unknown batch is written into a new slot":         newSlot,
		"a receipt outlives a newer value of its key":         oldValueStays,
		"a copy counts in another cluster":                    copiesMove,
	} {
		s := small{programs: []string{"a b", "a", "a"}, faults: 1, ends: 2, bug: b}
		if b == oldValueStays {
			s.programs, s.inTurn = []string{"k:1", "k:2", "k:1"}, true
		}
		if b == copiesMove {
			s.moves = 1
		}
		r := s.check(200_000)
		if r.Fault == "" {
			t.Errorf("%s: not found in %v", name, r)
			continue
		}
		t.Logf("%s: found %v", name, r)
	}
}
