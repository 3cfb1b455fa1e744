package stamp

import (
	"slices"
	"testing"

	"github.com/oncegate/oncegate/dedup/produceerr"
	"github.com/oncegate/oncegate/test/kit/tier"
)

// followers is the part of a world in which a retry fills its slot with acks=1, and the leader may then be lost.
type followers struct {
	mayLower bool // it can still happen
	atLeader Slot // only the leader has this slot; zero for none
}

// storeAtLeader adds that a write into an empty, old slot reaches no follower.
func (w *world) storeAtLeader(name string, r *request, add func(string, func())) {
	c := r.Copy
	if r.filling != nil {
		c = r.filling.Copy
	}
	if !w.mayLower || r.filling == nil && !r.Refilled() || w.slots[c.Slot].count > 0 {
		return
	}
	add(name+", and its followers don't", func() {
		w.mayLower, w.atLeader = false, c.Slot
		offset, _ := w.store(r)
		w.hear(r, produceerr.Response{Offset: offset})
	})
}

// see records that a request has written a copy, or has found it.
func (w *world) see(r *request, c *Copy) {
	if w.atLeader != c.Slot {
		return
	}
	r.seen = append(r.seen, c)
	if w.bug != leaderIsEnough {
		w.table.OnlyAtLeader(c)
	}
}

// loseLeader adds that the slot vanishes. acks=1 allows the loss of what is acknowledged, or about to be, so it only happens
// between two retries.
func (w *world) loseLeader(add func(string, func())) {
	f, isFilled := w.slots[w.atLeader]
	isAnswered := func(p *process) bool { return p.req != nil || slices.Contains(p.acked, true) }
	if isFilled && f.offset+f.count == len(w.log) && !slices.ContainsFunc(w.procs, isAnswered) {
		add("the leader is lost", func() {
			delete(w.slots, w.atLeader)
			w.log, w.strays, w.late, w.atLeader = w.log[:f.offset], nil, nil, Slot{}
		})
	}
}

// No retry is skipped for a copy that has vanished with its leader.
func TestModelCheckOfALostLeader_Slow(t *testing.T) {
	tier.SkipUnlessNamed(t)
	t.Parallel()
	for _, atOnce := range []bool{false, true} {
		s := small{programs: []string{"a b"}, faults: 1, ends: 2, boots: 1, atOnce: atOnce, mayLower: true}
		if r := s.check(0); !r.All {
			t.Errorf("%v", r)
		}
		s.bug = leaderIsEnough
		if r := s.check(0); r.Fault == "" {
			t.Errorf("the planted bug is not found in %v", r)
		}
	}
}
