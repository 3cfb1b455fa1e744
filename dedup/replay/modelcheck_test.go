package replay

import (
	"fmt"
	"slices"
	"testing"

	"github.com/oncegate/oncegate/test/kit/tier"
)

// Two Oncegates share a store. A client writes to one record key, one batch after the other, each through either Oncegate.
// A batch may fail, stored or not, and is then sent again. Closings may be late, and an Oncegate may be replaced. No id is
// lost. After each success, the key must have the value that Kafka alone would have, or that of the newest id.

// step is something that happens in a run.
type step struct {
	kind  int
	gate  int
	batch []uint64 // the ids of its records; 0 for a tombstone
}

const (
	succeeds = iota
	failsStored
	failsUnstored
	closingsArrive
	isReplaced
)

// bug is planted in the Oncegates.
type bug int

const (
	noBug bug = iota
	barriersAreNotShared
	noOpening
	lateClosingWins
	openBarrierSparesLast
)

type gate struct {
	memory *Memory
	own    Barrier
	late   []Change
}

type cluster struct {
	bug        bug
	precaution bool
	gates      [2]gate
	started    uint64

	shared  Barrier
	stored  map[uint64]int64
	pending map[uint64]bool // the slot of such an id may or may not hold it
	log     []uint64
}

func (c *cluster) start(n int) {
	c.started += 1000
	c.gates[n] = gate{memory: NewMemory(8, c.started)}
}

func (c *cluster) batchOf(g *gate, ids []uint64) Batch {
	b := Batch{By: Stamp{ProducerID: -1}, Sender: 1, NoPrecaution: !c.precaution}
	for _, id := range ids {
		r := Record{RecordKey: 1, ID: ID{id}, IsOldWithoutID: id == 0, Barrier: g.own}
		if offset, isStored := c.stored[id]; c.pending[id] {
			r.State, r.Slot = Pending, id
		} else if isStored {
			r.State, r.From = Stored, offset
		}
		if r.State != New && c.bug != barriersAreNotShared {
			r.Barrier = Merge(c.shared, g.own)
		}
		if c.bug == openBarrierSparesLast && r.Barrier.Open != 0 && id != 0 && r.Barrier.End > 0 {
			r.Barrier.Open, r.Barrier.Last = 0, r.ID
		}
		b.Records = append(b.Records, r)
	}
	return b
}

func (c *cluster) send(s step) {
	g := &c.gates[s.gate]
	f := g.memory.FindRepeats(c.batchOf(g, s.batch))
	for _, opening := range f.Openings() {
		if g.own = g.own.With(opening); c.bug != noOpening {
			c.shared = c.shared.With(opening)
		}
	}
	offsets, end := slices.Repeat([]int64{NoOffset}, len(s.batch)), int64(0)
	for i, id := range s.batch {
		offset, isKnown := c.stored[id]
		isAgain := slices.ContainsFunc(f.Again, func(a Again) bool { return a.Index == i })
		if id != 0 && !isAgain && (!isKnown || c.pending[id]) {
			c.pending[id] = s.kind != succeeds
		}
		if isKnown && !isAgain {
			offsets[i] = offset
		} else if s.kind != failsUnstored {
			offsets[i], end = int64(len(c.log)), int64(len(c.log)+1)
			c.log = append(c.log, id)
			if id != 0 && !isAgain {
				c.stored[id] = offsets[i]
			}
		}
	}
	if s.kind != succeeds {
		g.memory.Failed(f)
		return
	}
	for _, closing := range g.memory.Stored(f, Written{end, func(i int) int64 { return offsets[i] }}) {
		g.own, g.late = g.own.With(closing), append(g.late, closing)
	}
}

// play returns the log after some steps.
func play(b bug, precaution bool, steps []step) []uint64 {
	c := cluster{bug: b, precaution: precaution, stored: make(map[uint64]int64), pending: make(map[uint64]bool)}
	c.start(0)
	c.start(1)
	for _, s := range steps {
		switch g := &c.gates[s.gate]; s.kind {
		case closingsArrive:
			for _, closing := range g.late {
				if c.shared = c.shared.With(closing); b == lateClosingWins {
					c.shared.Open, c.shared.End = 0, closing.End
				}
			}
			g.late = nil
		case isReplaced:
			c.start(s.gate)
		default:
			c.send(s)
		}
	}
	return c.log
}

// explorer tries all runs of limited size.
type explorer struct {
	bug        bug
	precaution bool
	runs       int
}

// left is what a run may still have.
type left struct{ records, failures, others int }

// explore returns the first run that begins with some steps, and ends wrong. newest is the newest id so far, and failed the
// batch that has to be sent again.
func (e *explorer) explore(steps []step, l left, newest uint64, failed []uint64) string {
	if n := len(steps); n > 0 && steps[n-1].kind == succeeds {
		e.runs++
		log, sent := play(e.bug, e.precaution, steps), steps[n-1].batch
		last := log[len(log)-1]
		if last != sent[len(sent)-1] && (last != newest || newest == 0) {
			return fmt.Sprintf("%v ends with the log %v", steps, log)
		}
	}
	batches := [][]uint64{failed}
	if failed == nil {
		batches = nextBatches(newest, l.records)
	}
	for n := range min(2, len(steps)+1) {
		for _, batch := range batches {
			rest, most := l, max(newest, slices.Max(batch))
			if failed == nil {
				rest.records -= len(batch)
			}
			wrong := e.explore(append(steps, step{succeeds, n, batch}), rest, most, nil)
			rest.failures--
			for kind := failsStored; kind <= failsUnstored && l.failures > 0 && wrong == ""; kind++ {
				wrong = e.explore(append(steps, step{kind, n, batch}), rest, most, batch)
			}
			if wrong != "" {
				return wrong
			}
		}
		for kind := closingsArrive; kind <= isReplaced && l.others > 0 && len(steps) > 0 && len(batches) > 0; kind++ {
			if wrong := e.explore(append(steps, step{kind: kind, gate: n}), left{l.records, l.failures, l.others - 1}, newest, failed); wrong != "" {
				return wrong
			}
		}
	}
	return ""
}

// nextBatches returns the batches of one or two records: tombstones, repeats and new values.
func nextBatches(newest uint64, most int) (all [][]uint64) {
	for first := uint64(0); first <= newest+1 && most > 0; first++ {
		all = append(all, []uint64{first})
		for second := uint64(0); second <= max(newest, first)+1 && most > 1; second++ {
			all = append(all, []uint64{first, second})
		}
	}
	return all
}

func TestModelCheck_Slow(t *testing.T) {
	tier.SkipUnlessNamed(t)
	for _, precaution := range []bool{false, true} {
		for _, l := range []left{{records: 4, failures: 1, others: 1}, {records: 5, failures: 1}, {records: 4, others: 2}} {
			e := explorer{precaution: precaution}
			if wrong := e.explore(nil, l, 0, nil); wrong != "" {
				t.Fatalf("precaution %v: %s", precaution, wrong)
			}
			t.Logf("precaution %v, %+v: %d runs", precaution, l, e.runs)
		}
	}
}

func TestModelCheckFindsPlantedBugs_Slow(t *testing.T) {
	tier.SkipUnlessNamed(t)
	for name, b := range map[string]bug{
		"an Oncegate knows only its own marks":       barriersAreNotShared,
		"a mark is only closed":                      noOpening,
		"a late closing replaces a newer one":        lateClosingWins,
		"a repeat is skipped while its mark is open": openBarrierSparesLast,
	} {
		if e := (explorer{bug: b, precaution: true}); e.explore(nil, left{records: 4, failures: 1, others: 2}, 0, nil) == "" {
			t.Errorf("not found: %s", name)
		}
	}
}
