package resolver

import (
	"flag"
	"testing"

	"github.com/oncegate/oncegate/test/kit/model"
	"github.com/oncegate/oncegate/test/kit/tier"
)

var full = flag.Bool("full", false, "check larger worlds, which takes a minute")

func (s small) check() model.Result {
	return model.Check[*world]{
		Start: s.start, Actions: (*world).actions, Key: (*world).key, Fault: (*world).fault, Clone: (*world).clone, Done: (*world).done,
	}.Run()
}

var (
	same      = small{owner: "a", takers: []string{"a", "a"}, task: Task{SuccessIsProof: true}, faults: 1}
	parts     = small{owner: "ab", takers: []string{"a", "b"}, faults: 1}
	overlap   = small{owner: "abc", takers: []string{"bc", "cba"}, faults: 1}
	counted   = small{owner: "ab", takers: []string{"a", "ab"}, task: Task{MustAddWriter: true}, faults: 1}
	expired   = small{owner: "ab", takers: []string{"a"}, task: Task{MayBeForgotten: true}, faults: 2}
	restarted = small{owner: "a", takers: []string{"a"}, task: Task{Goal: Write, SuccessIsProof: true, Repeat: UntilFinal}, faults: 2}
	logins    = small{owner: "ab", takers: []string{"a", "b"}, task: Task{UsesClientLogin: true, InOtherPartition: true}, faults: 1}
	// Only records that were meant for the slot are written into it, so a batch of the owner's size has them all.
	whole = small{owner: "ab", takers: []string{"ab", "a"}, task: Task{UsesClientLogin: true}, faults: 1}
)

// Each result is true, and stays so. No slot is filled twice. Without further faults, each taker comes to an end.
func TestModelCheck_Slow(t *testing.T) {
	tier.SkipUnlessNamed(t)
	t.Parallel()
	worlds := map[string]small{
		"equal retries": same, "parts": parts, "overlapping retries": overlap, "counted writers": counted, "expired state": expired,
		"after a kill": restarted, "own logins": logins, "a whole retry": whole,
	}
	for name, s := range worlds {
		if *full {
			s.faults += 2
		}
		r := s.check()
		t.Logf("%s: %v", name, r)
		if !r.All {
			t.Fail()
		}
	}
}

// The model check finds each planted bug.
func TestModelCheckFindsPlantedBugs_Slow(t *testing.T) {
	tier.SkipUnlessNamed(t)
	t.Parallel()
	with := func(s small, b bug) small {
		s.bug = b
		return s
	}
	bugs := map[string]small{
		"a success is believed without a read-back":             with(parts, noReadBack),
		"OUT_OF_ORDER_SEQUENCE_NUMBER is taken for stored":      with(parts, takenIsStored),
		"what DescribeProducers counts is taken for stored":     with(parts, uncommittedIsStored),
		"a slot is given up after a look, as for a new epoch":   with(parts, lookOnly),
		"a slot is used for other records after a refusal":      with(same, usedAgain),
		"the refusal of a second copy counts for the first":     with(parts, resentIgnored),
		"a slot that the broker has forgotten is written":       with(expired, ageIgnored),
		"what a follower does not show is taken for not stored": with(logins, followerBelieved),
		"a part is believed without a read-back":                with(logins, partIsWhole),
		"a writer is not counted":                               with(counted, notCounted),
	}
	for name, m := range model.Misreadings {
		s := parts
		s.misread = m
		bugs[name] = s
	}
	for name, s := range bugs {
		r := s.check()
		if r.Fault == "" {
			t.Errorf("%s: not found in %v", name, r)
			continue
		}
		t.Logf("%s: found %v", name, r)
	}
}
