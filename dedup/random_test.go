package dedup

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"github.com/oncegate/oncegate/dedup/sequence"
)

// Long random walks through a larger world: several producers, more batches, cuts, errors,
// restarts of Oncegate and of the broker, and evictions. The invariants of world.fault hold in
// every state. Once the faults end, every batch is acknowledged, except those that would be
// stuck with Kafka alone, too.
func TestRandomWalks(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		w := newWorld(rapid.IntRange(1, 3).Draw(t, "clients"), rapid.IntRange(3, 12).Draw(t, "batches"), 1000, rapid.IntRange(1, 3).Draw(t, "records"), rapid.IntRange(1, MaxInFlight).Draw(t, "pipeline"))
		w.cuts, w.faults = rapid.IntRange(0, 12).Draw(t, "cuts"), rapid.IntRange(0, 12).Draw(t, "faults")
		w.restarts, w.evicts = rapid.IntRange(0, 3).Draw(t, "restarts"), rapid.IntRange(0, 5).Draw(t, "evictions")
		w.reboots, w.moves = rapid.IntRange(0, 2).Draw(t, "reboots"), rapid.IntRange(0, 3).Draw(t, "moves")
		if rapid.Bool().Draw(t, "cold") {
			w.useCold()
		}
		var story []string
		for step := 0; ; step++ {
			actions := w.actions()
			if len(actions) == 0 {
				break
			}
			if step == 600 { // no more faults from here on
				w.cuts, w.faults, w.restarts, w.evicts, w.reboots, w.moves = 0, 0, 0, 0, 0, 0
				continue
			}
			if step > 600 && w.onlyHopelessLeft() {
				break
			}
			a := actions[rapid.IntRange(0, len(actions)-1).Draw(t, "action")]
			story = append(story, a.name)
			a.do(w)
			if fault := w.fault(); fault != "" {
				t.Fatalf("%s after\n  %s", fault, strings.Join(story, "\n  "))
			}
			if step > 20_000 {
				t.Fatalf("the walk does not end; it began with\n  %s", strings.Join(story, "\n  "))
			}
		}
		for ci, c := range w.clients {
			if w.blockedByHopeless(ci) {
				continue
			}
			for b := range c.batches {
				if c.batches[b].state != acked {
					t.Fatalf("batch %d of client %d is never acknowledged:\n  %s", b, ci, strings.Join(story, "\n  "))
				}
			}
		}
	})
}

// hopeless reports whether a batch is stored but unacknowledged, and older than the five
// batches that a broker remembers. That happens after repeated timeouts without a proxy, too:
// the broker answers its retry with OUT_OF_ORDER_SEQUENCE_NUMBER.
func (w *world) hopeless(ci, b int) bool {
	c := w.clients[ci]
	s := w.broker.producers[c.pid]
	return s != nil && len(s.batches) > 0 && c.batches[b].state != acked && c.batches[b].last < s.batches[0].first
}

// blockedByHopeless reports whether a client's first unacknowledged batch is hopeless.
func (w *world) blockedByHopeless(ci int) bool {
	for b := range w.clients[ci].batches {
		if w.clients[ci].batches[b].state != acked {
			return w.hopeless(ci, b)
		}
	}
	return false
}

// onlyHopelessLeft reports whether every client is done or blocked by a hopeless batch.
func (w *world) onlyHopelessLeft() bool {
	for ci, c := range w.clients {
		done := !slices.ContainsFunc(c.batches, func(b clientBatch) bool { return b.state != acked })
		if !done && !w.blockedByHopeless(ci) {
			return false
		}
	}
	return true
}

// useCold keeps the snapshots of evicted windows.
func (w *world) useCold() {
	w.cold = make(map[Key]Snapshot)
	w.tables[0] = NewTable(Options{
		Demote: func(s Snapshot) { w.cold[s.Key] = s },
		Recall: func(k Key) (Snapshot, bool) {
			s, ok := w.cold[k]
			delete(w.cold, k)
			return s, ok
		},
	})
}

// ahead and next agree with plain arithmetic on numbers that don't wrap.
func TestSequenceArithmetic(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		at := rapid.Int64Range(0, 1<<33).Draw(t, "at")
		by := rapid.Int64Range(-(1<<30)+1, 1<<30-1).Draw(t, "by")
		if at+by < 0 {
			t.Skip()
		}
		a, b := sequence.Wrap(at), sequence.Wrap(at+by)
		if got := sequence.Diff(a, b); int64(got) != by {
			t.Fatalf("Diff(%d, %d) = %d, want %d", a, b, got, by)
		}
		if by == 1 && sequence.Next(a) != b {
			t.Fatal(fmt.Sprint("next of ", a, " is ", sequence.Next(a)))
		}
	})
}

// The window stays right after its sequences have wrapped.
func TestLongRun(t *testing.T) {
	table := NewTable(Options{})
	const step = 1 << 20
	key := Key{Topic: 1, ProducerID: 1}
	first := int32(0)
	var previous Batch
	for i := range 5000 { // twice around 2^31
		last := sequence.Add(first, step-1)
		b := Batch{Key: key, First: first, Last: last, Link: 1, Leader: 1}
		v := table.Submit(&b, 0)
		if v.Kind != Forward {
			t.Fatalf("batch %d: %+v", i, v)
		}
		table.Stored(&b, int64(i)*step, 0, nil)
		if i > 0 {
			if v := table.Submit(&previous, 0); v.Kind != Duplicate || v.Offset != int64(i-1)*step {
				t.Fatalf("the retry of batch %d: %+v", i-1, v)
			}
		}
		previous = b
		first = sequence.Next(last)
	}
}
