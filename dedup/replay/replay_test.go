package replay

import (
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/oncegate/oncegate/test/kit/tier"
)

// world is one partition of a compacted topic, and an Oncegate that knows some ids.
type world struct {
	memory       *Memory // nil in the control
	known        map[uint64]int64
	barriers     map[uint64]Barrier
	log          []message
	noPrecaution bool
}

// message is a value of a row. One with the id 0 is a tombstone.
type message struct{ row, id uint64 }

func newWorld(size int) *world {
	w := &world{known: make(map[uint64]int64), barriers: make(map[uint64]Barrier)}
	if size > 0 {
		w.memory = NewMemory(size, 0)
	}
	return w
}

func (w *world) batchOf(sender uint64, all []message) Batch {
	b := Batch{Partition: 1, By: Stamp{ProducerID: -1}, Sender: sender, NoPrecaution: w.noPrecaution}
	for _, m := range all {
		r := Record{RecordKey: m.row, ID: ID{m.id}, IsOldWithoutID: m.id == 0, Barrier: w.barriers[m.row]}
		if offset, ok := w.known[m.id]; ok {
			r.State, r.From = Stored, offset
		}
		b.Records = append(b.Records, r)
	}
	return b
}

// send stores messages in batches of a size, and returns how many it has written.
func (w *world) send(sender uint64, size int, all ...message) (written int) {
	before := len(w.log)
	for batch := range slices.Chunk(all, size) {
		p, end, offsets := &Findings{}, int64(0), slices.Repeat([]int64{NoOffset}, len(batch))
		if w.memory != nil {
			p = w.memory.FindRepeats(w.batchOf(sender, batch))
		}
		for i, m := range batch {
			_, isKnown := w.known[m.id]
			if isKnown && !slices.ContainsFunc(p.Again, func(a Again) bool { return a.Index == i }) {
				continue
			}
			if !isKnown && m.id != 0 {
				w.known[m.id] = int64(len(w.log))
			}
			offsets[i] = int64(len(w.log))
			w.log = append(w.log, m)
			end = int64(len(w.log))
		}
		if w.memory != nil {
			closings := w.memory.Stored(p, Written{end, func(i int) int64 { return offsets[i] }})
			for _, c := range append(p.Openings(), closings...) {
				w.barriers[c.RecordKey] = w.barriers[c.RecordKey].With(c)
			}
		}
	}
	return len(w.log) - before
}

func lastValues(log []message) map[uint64]uint64 {
	last := make(map[uint64]uint64)
	for _, m := range log {
		last[m.row] = m.id
	}
	return last
}

// A program sends a history. Oncegate forgets any of its ids, and the program sends it again from any place on, over
// the same connection or a new one. Each row must end as in the history, however small the memory is.
func TestReplayEndsAsItsHistory_Slow(t *testing.T) {
	tier.SkipUnlessNamed(t)
	wrongInControl := 0
	for seed := range uint64(20_000) {
		r := rand.New(rand.NewPCG(seed, 0))
		var history []message
		for id := range uint64(2 + r.IntN(14)) {
			m := message{row: 1 + r.Uint64N(5), id: id + 1}
			if seed%2 == 0 && r.IntN(3) == 0 {
				m.id = 0
			}
			history = append(history, m)
		}
		forgotten, from, sender, size := r.Uint64(), r.IntN(len(history)), 1+r.Uint64N(2), 1+r.IntN(6)
		for _, room := range []int{0, 1, 2, 100} {
			w := newWorld(room)
			w.send(1, size, history...)
			for id := range w.known {
				if forgotten>>id&1 == 1 {
					delete(w.known, id)
				}
			}
			w.send(sender, size, history[from:]...)
			got, want := lastValues(w.log), lastValues(history)
			for row := range want {
				switch {
				case got[row] == want[row]:
				case room == 0:
					wrongInControl++
				default:
					t.Fatalf("seed %d, room for %d: row %d ends wrong\nhistory %v\nlog %v", seed, room, row, history, w.log)
				}
			}
		}
	}
	if wrongInControl == 0 {
		t.Error("the control never ends with a wrong value")
	}
}

func TestRepeatsThatChangeNoLastValueAreLeftOut(t *testing.T) {
	v1, v2, v3, other := message{1, 1}, message{1, 2}, message{1, 3}, message{2, 4}
	for name, play := range map[string]func(w *world) int{
		"a replay over a new connection": func(w *world) int {
			w.send(1, 1, v1, v2, v3)
			return w.send(2, 1, v1, v2, v3)
		},
		"the last value": func(w *world) int {
			w.send(1, 1, v1, v2, other)
			return w.send(1, 1, v2, other, v2)
		},
		"a value that another feeder has stored later": func(w *world) int {
			w.send(1, 1, v1)
			w.send(2, 1, v1, v2)
			return w.send(1, 1, v2)
		},
		"a late repeat without the precaution": func(w *world) int {
			w.noPrecaution = true
			w.send(1, 1, v1, v2)
			return w.send(1, 1, v1)
		},
		"a late repeat of another producer": func(w *world) int {
			w.send(1, 1, v1, v2, v3)
			return w.send(2, 1, v1)
		},
	} {
		if written := play(newWorld(100)); written != 0 {
			t.Errorf("%s: %d repeats are stored", name, written)
		}
	}
}

// A full memory does not end the protection: only repeats of what lies before its oldest entry are stored again.
func TestFullMemoryStoresOnlyOldRepeatsAgain(t *testing.T) {
	w := newWorld(10)
	for n := range uint64(100) {
		w.send(1, 1, message{row: 1 + n, id: 1 + n})
	}
	if written := w.send(1, 1, message{100, 100}, message{99, 99}); written != 0 {
		t.Errorf("%d recent repeats are stored", written)
	}
	p := w.memory.FindRepeats(w.batchOf(1, []message{{1, 1}}))
	if len(p.Again) != 1 || p.Again[0].Cause != NoRoom {
		t.Errorf("an old repeat: %+v", p.Again)
	}
}

func TestRetryIsNoReplay(t *testing.T) {
	batch := []message{{1, 1}, {1, 2}, {1, 3}}
	for _, state := range []State{Pending, Stored} {
		for name, change := range map[string]func(m *Memory, first *Findings, retry *Batch){
			"after an error":        func(m *Memory, first *Findings, _ *Batch) { m.Failed(first) },
			"over a new connection": func(_ *Memory, _ *Findings, retry *Batch) { retry.Sender++ },
			"by its sequence":       func(_ *Memory, _ *Findings, retry *Batch) { retry.By.ProducerID = 7 },
		} {
			w := newWorld(100)
			first, retry := w.batchOf(1, batch), w.batchOf(1, batch)
			first.By.ProducerID = 7
			for i := range retry.Records {
				retry.Records[i].State = state
				if state == Pending {
					retry.Records[i].Slot = 7
				}
			}
			change(w.memory, w.memory.FindRepeats(first), &retry)
			if again := w.memory.FindRepeats(retry).Again; again != nil {
				t.Errorf("%s, state %d: stored again: %+v", name, state, again)
			}
		}
	}
}

// A batch of a replay has an old value that looks new, and the known one after it. It fails, and comes again.
func TestRetryOfAReplayStoresTheKnownValueAgain(t *testing.T) {
	for _, sender := range []uint64{2, 3} {
		w := newWorld(100)
		w.send(1, 1, message{1, 2})
		batch := []message{{1, 1}, {1, 2}}
		w.memory.Failed(w.memory.FindRepeats(w.batchOf(2, batch)))
		retry := w.batchOf(sender, batch)
		retry.Records[0].State, retry.Records[0].From = Pending, int64(len(w.log))
		if again := w.memory.FindRepeats(retry).Again; !slices.ContainsFunc(again, func(a Again) bool { return a.Index == 1 }) {
			t.Errorf("sender %d: stored again: %+v", sender, again)
		}
	}
}

// A new value fails, and its retry is stored over another connection. Then the next value is stored, and the first
// connection retries that one. Its copy lies after the first value, so it is not stored again.
func TestRetryOverAnotherConnectionSettlesTheBarrier(t *testing.T) {
	w := newWorld(100)
	w.send(3, 1, message{1, 7})
	w.memory.Failed(w.memory.FindRepeats(w.batchOf(1, []message{{1, 1}})))
	w.send(2, 1, message{1, 1}, message{1, 2})
	if written := w.send(1, 1, message{1, 2}); written != 0 {
		t.Error("a value that lies after the marked one was stored again")
	}
	if written := w.send(1, 1, message{1, 7}); written != 1 {
		t.Error("a value that lies before the marked one was not stored again")
	}
}

// A job's first value has failed, and its second is stored. Then the job runs again.
func TestJobThatRunsAgain(t *testing.T) {
	open, paid := message{1, 1}, message{1, 2}
	for _, size := range []int{1, 2} {
		for _, precaution := range []bool{false, true} {
			w := newWorld(100)
			w.noPrecaution = !precaution
			w.send(1, size, paid)
			w.send(2, size, open, paid)
			if endsRight := lastValues(w.log)[1] == paid.id; endsRight != precaution {
				t.Errorf("batches of %d, precaution %v: the log is %v", size, precaution, w.log)
			}
		}
	}
}

// The second run ends after the value that had failed. The third finds all its ids known, but in the wrong order.
func TestJobThatRunsThreeTimes(t *testing.T) {
	open, paid := message{1, 1}, message{1, 2}
	for _, size := range []int{1, 2} {
		w := newWorld(100)
		w.send(1, size, paid)
		w.send(2, size, open)
		w.send(3, size, open, paid)
		if want := []message{paid, open, paid}; !slices.Equal(w.log, want) {
			t.Errorf("batches of %d: the log is %v", size, w.log)
		}
	}
}

// The first value is still pending from the first run, and its slot is empty. The second run fills it.
func TestJobWhoseFailedValueIsPending(t *testing.T) {
	for _, together := range []bool{false, true} {
		w := newWorld(100)
		w.send(1, 1, message{1, 2})
		both := w.batchOf(2, []message{{1, 1}, {1, 2}})
		both.Records[0].State, both.Records[0].Slot = Pending, 7
		if !together {
			first := both
			first.Records, both.Records = both.Records[:1], both.Records[1:]
			w.memory.Stored(w.memory.FindRepeats(first), Written{2, func(int) int64 { return 1 }})
		}
		if again := w.memory.FindRepeats(both).Again; len(again) != 1 {
			t.Errorf("together %v: stored again: %+v", together, again)
		}
	}
}
