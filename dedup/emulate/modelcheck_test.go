package emulate

import (
	"flag"
	"testing"

	"github.com/oncegate/oncegate/test/kit/model"
	"github.com/oncegate/oncegate/test/kit/tier"
)

var full = flag.Bool("full", false, "check the whole small worlds instead of a part that takes seconds")

// small describes a world in which few things can happen.
type small struct {
	name                          string
	batches                       []int // of each producer
	faults, deaf, restarts, wipes int
	pauses, bump                  int
	allErrors                     bool
	misread                       model.Misread
	bug                           bug
}

func (s small) start() *world {
	w := newWorld(s.batches...)
	w.faults, w.deaf, w.restarts, w.wipes, w.bug = s.faults, s.deaf, s.restarts, s.wipes, s.bug
	w.pauses, w.producers[0].bump = s.pauses, s.bump
	w.answers, w.allErrors, w.misread = s.wipes > 0, s.allErrors, s.misread
	return w
}

// check visits every state that can be reached, but no more than most of them.
func (s small) check(limit int) model.Result {
	return model.Check[*world]{Start: s.start, Actions: (*world).actions, Key: (*world).key, Fault: (*world).fault, Most: limit}.Run()
}

// Each batch is stored once, in order, and what is answered as stored is in the log. The check
// assumes that no batch lands after the log was read, and that no answer gets lost while a topic is
// created again.
func TestModelCheck_Slow(t *testing.T) {
	tier.SkipUnlessNamed(t)
	worlds := []small{
		{name: "one producer", batches: []int{3}, faults: 2, deaf: 1},
		{name: "two producers", batches: []int{2, 1}, faults: 2},
		{name: "restart", batches: []int{3}, faults: 2, deaf: 1, restarts: 1},
		{name: "topic created again", batches: []int{3}, deaf: 2, wipes: 1},
		{name: "refusals in a new topic", batches: []int{3}, faults: 1, deaf: 1, wipes: 1},
		{name: "idle, and a new epoch", batches: []int{3}, faults: 2, pauses: 1, bump: 1},
	}
	limit := 8000
	if *full {
		worlds = []small{
			{name: "one producer", batches: []int{7}, faults: 3, deaf: 1},
			{name: "two producers", batches: []int{3, 2}, faults: 3},
			{name: "restarts", batches: []int{3, 1}, faults: 2, deaf: 1, restarts: 2},
			{name: "topic created again", batches: []int{3, 2}, deaf: 2, wipes: 2},
			{name: "refusals in a new topic", batches: []int{4}, faults: 2, deaf: 1, wipes: 1},
			{name: "idle, and a new epoch", batches: []int{5}, faults: 3, deaf: 1, restarts: 1, pauses: 1, bump: 2},
		}
		limit = 300_000
	}
	for _, s := range worlds {
		r := s.check(limit)
		t.Logf("%s, %d faults, %d restarts, %d new topics: %v", s.name, s.faults, s.restarts, s.wipes, r)
		if r.Fault != "" {
			t.FailNow()
		}
	}
}

// The model check finds each planted bug, and the one case that can't be ruled out.
func TestModelCheckFindsPlantedBugs_Slow(t *testing.T) {
	tier.SkipUnlessNamed(t)
	for name, b := range map[string]bug{
		"a batch lands after the log was read":          landsLate,
		"a lost answer is taken for a refusal":          lostIsRefused,
		"a retry is answered though the log is another": neverLooks,
		"after a restart, nothing is looked for":        forgetsMarks,
		"the search begins behind the batch":            endIsTooHigh,
		"what the log shows is not remembered":          foundIsIgnored,
		"only the first batch is looked for":            looksOnce,
		"a batch overtakes a refused one":               overtakes,
	} {
		s := small{batches: []int{2}, faults: 2, restarts: 1, bug: b}
		switch b {
		case neverLooks:
			s.faults, s.deaf, s.wipes = 0, 1, 1
		case overtakes:
			s.batches[0], s.restarts, s.pauses = 3, 0, 1
		case looksOnce:
			s.batches[0], s.faults, s.deaf = 3, 0, 1
		}
		r := s.check(200_000)
		if r.Fault == "" {
			t.Errorf("%s: not found in %v", name, r)
			continue
		}
		t.Logf("%s: found %v", name, r)
	}
}

// The rules hold whichever error follows an append. They no longer hold if one is taken for a refusal.
func TestModelCheckOfErrors_Slow(t *testing.T) {
	tier.SkipUnlessNamed(t)
	t.Parallel()
	s := small{batches: []int{3}, faults: 2, allErrors: true}
	r := s.check(100_000)
	if t.Log(r); !r.All {
		t.FailNow()
	}
	for name, m := range model.Misreadings {
		s.misread = m
		if r := s.check(100_000); r.Fault == "" {
			t.Errorf("%s: not found in %v", name, r)
		} else {
			t.Logf("%s: found %v", name, r)
		}
	}
}
