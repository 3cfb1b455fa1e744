package dedup

import (
	"flag"
	"testing"

	"github.com/oncegate/oncegate/test/kit/model"
	"github.com/oncegate/oncegate/test/kit/tier"
)

var full = flag.Bool("full", false, "check the whole small world instead of a part that takes seconds")

// check visits every state that can be reached.
func check(start *world) model.Result {
	actions := func(w *world) (all []model.Action) {
		for _, a := range w.actions() {
			all = append(all, model.Action{Name: a.name, Do: func() { a.do(w) }})
		}
		return all
	}
	return model.Check[*world]{Start: start.clone, Actions: actions, Key: (*world).key, Fault: (*world).fault, Clone: (*world).clone}.Run()
}

// smallWorld is one producer on one partition.
func smallWorld(batches, tries, cuts, faults, restarts int) *world {
	w := newWorld(1, batches, tries, 2, 5)
	w.cuts, w.faults, w.restarts = cuts, faults, restarts
	return w
}

// replicatedWorld is one producer with a leader that moves, and two replicas of Oncegate.
func replicatedWorld(batches, moves, faults int) *world {
	w := smallWorld(batches, 3, 0, faults, 0)
	w.moves = moves
	w.tables = append(w.tables, NewTable(Options{}))
	return w
}

// rareErrors is one producer that sends its batches again after REPLICA_NOT_AVAILABLE and
// NOT_ENOUGH_REPLICAS_AFTER_APPEND.
func rareErrors() *world {
	w := smallWorld(3, 3, 0, 2, 0)
	w.codes = []int16{9, 20}
	return w
}

// In every state of the small world nothing is lost, nothing is stored twice or out of order,
// and no link waits for ever.
func TestModelCheck_Slow(t *testing.T) {
	tier.SkipUnlessNamed(t)
	worlds := []*world{smallWorld(3, 3, 1, 1, 0), smallWorld(2, 3, 2, 0, 1), smallWorld(2, 3, 1, 2, 0), replicatedWorld(2, 1, 1)}
	if *full {
		worlds = []*world{smallWorld(3, 3, 2, 1, 0), smallWorld(3, 3, 1, 2, 0), smallWorld(3, 3, 1, 1, 1), smallWorld(4, 3, 1, 1, 0), replicatedWorld(3, 2, 1)}
	}
	for _, w := range append(worlds, rareErrors()) {
		r := check(w)
		t.Logf("%d batches, %d attempts each, %d cuts, %d broker errors, %d restarts, %d moves: %v",
			len(w.clients[0].batches), w.clients[0].attempts, w.cuts, w.faults, w.restarts, w.moves, r)
		if r.Fault != "" {
			t.FailNow()
		}
	}
}

// The model check finds each planted bug.
func TestModelCheckFindsPlantedBugs_Slow(t *testing.T) {
	tier.SkipUnlessNamed(t)
	for name, b := range map[string]bug{
		"nobody asks the broker":       nobodyAsks,
		"marked on receipt":            countOnReceipt,
		"acknowledged before stored":   ackBeforeStore,
		"an error counts as stored":    errorIsStored,
		"lost counts as stored":        lostIsStored,
		"a second batch does not wait": nothingWaits,
		"a gap is refused unasked":     gapIsRefused,
		"a rare error counts as final": rareIsFinal,
	} {
		w := smallWorld(3, 3, 1, 1, 0)
		if b == nobodyAsks {
			w = replicatedWorld(2, 1, 0)
		}
		if b == rareIsFinal {
			w = rareErrors()
		}
		w.bug = b
		r := check(w)
		if r.Fault == "" {
			t.Errorf("%s: not found in %v", name, r)
			continue
		}
		t.Logf("%s: found %v", name, r)
	}
}
