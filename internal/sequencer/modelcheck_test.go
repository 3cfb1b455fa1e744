package sequencer

import (
	"flag"
	"testing"

	"github.com/oncegate/oncegate/test/model"
	"github.com/oncegate/oncegate/test/tier"
)

var full = flag.Bool("full", false, "check larger worlds, which takes a minute")

// small describes a world in which few things can happen.
type small struct {
	clients, topics, batches int
	faults                   int      // errors, broken connections, and slots that others write into
	losses                   int      // of a topic's handle
	wipes                    int      // of the cluster; at most 1
	byID                     bool     // topics are also named by their ids
	users                    []string // of the clients, if they log in to the broker themselves
	bug                      bug
	misread                  model.Misread
}

func (s small) check() model.Result {
	return model.Check[*world]{Start: s.start, Actions: (*world).actions, Key: (*world).key, Fault: (*world).fault}.Run()
}

var (
	faulty   = small{clients: 1, topics: 1, batches: 3, faults: 2}
	shared   = small{clients: 2, topics: 1, batches: 3, faults: 1}
	handles  = small{clients: 2, topics: 1, batches: 3, losses: 1}
	namings  = small{clients: 1, topics: 1, batches: 3, byID: true}
	clusters = small{clients: 1, topics: 2, batches: 3, wipes: 1}
	logins   = small{clients: 2, topics: 2, batches: 2, wipes: 1, users: []string{"ann", "bob"}}
)

// No slot is given to two batches: every success is for the batch's own records. No sequence is
// skipped. And nobody gets the id of another user.
func TestModelCheck(t *testing.T) {
	tier.Exhaustive(t)
	t.Parallel()
	worlds := map[string]small{"faults": faulty, "two sessions": shared, "lost handles": handles, "names and ids": namings, "other clusters": clusters, "own logins": logins}
	if *full {
		worlds = map[string]small{
			"faults":         {clients: 1, topics: 1, batches: 4, faults: 2},
			"two sessions":   {clients: 2, topics: 1, batches: 4, faults: 1},
			"lost handles":   {clients: 2, topics: 1, batches: 3, faults: 1, losses: 1},
			"names and ids":  {clients: 2, topics: 1, batches: 3, losses: 1, byID: true},
			"other clusters": {clients: 1, topics: 2, batches: 3, faults: 1, wipes: 1},
			"own logins":     {clients: 2, topics: 2, batches: 3, wipes: 1, users: []string{"ann", "ann"}},
		}
	}
	for name, s := range worlds {
		r := s.check()
		if t.Logf("%s: %v", name, r); !r.All {
			t.Fail()
		}
	}
}

// The model check finds each planted bug.
func TestModelCheckFindsPlantedBugs(t *testing.T) {
	tier.Exhaustive(t)
	t.Parallel()
	with := func(s small, b bug) small { s.bug = b; return s }
	bugs := map[string]small{
		"a counter is free after a broken connection":         with(faulty, lostIsRefused),
		"the refusal of a second copy counts for the first":   with(faulty, resentIgnored),
		"a slot that a retry may fill is used again":          with(faulty, openIgnored),
		"a slot in which keys are pending is used again":      with(faulty, keysIgnored),
		"two batches are in flight in one counter":            with(faulty, twoInCounter),
		"a parked counter goes on at the wrong sequence":      with(faulty, afterOwn),
		"an id goes on after its topic got another handle":    with(handles, versionIgnored),
		"a request is stamped under a handle that has gone":   with(handles, staleHandle),
		"an id serves topics by name and by id":               with(namings, namingIgnored),
		"an id goes on in another cluster":                    with(clusters, clusterIgnored),
		"an id goes on after all brokers were gone":           with(clusters, contactIgnored),
		"an id from a login goes on without its topic":        with(logins, witnessIgnored),
		"an id from a login goes to a client of another user": with(logins, userIgnored),
	}
	for name, m := range model.Misreadings {
		s := faulty
		s.misread = m
		bugs[name] = s
	}
	for name, s := range bugs {
		if r := s.check(); r.Fault == "" {
			t.Errorf("%s: not found in %v", name, r)
		} else {
			t.Logf("%s: found %v", name, r)
		}
	}
}
