package retries

import (
	"math/rand/v2"
	"testing"

	"github.com/oncegate/oncegate/dedup/stamp"
)

var place = stamp.Place{Client: "a", Topic: 1}

// opened returns a watch that knows a stored copy of so many records. change applies a change to its table.
func opened(records int) (w *Watch, c *stamp.Copy, change func(func(*stamp.Table))) {
	w = new(Watch)
	table := stamp.NewTable()
	change = func(f func(*stamp.Table)) {
		f(table)
		for _, c := range table.Changed() {
			w.Follow(c, 1000)
		}
	}
	all := make([]stamp.Record, records)
	for i := range all {
		all[i].Sum = uint64(i)
	}
	c = table.Open(place, stamp.Slot{}, stamp.Stored, 0, 0)
	change(func(t *stamp.Table) { t.Read(c, all) })
	return w, c, change
}

// A retry that never comes costs its client a limited effort, and other clients none after their first requests.
func TestComparingEnds(t *testing.T) {
	w, _, _ := opened(1)
	other := stamp.Place{Client: "b", Topic: 1}
	if w.Wants(other, 1, false) || !w.Wants(other, 1, true) || w.Wants(stamp.Place{Client: "a", Topic: 2}, 1, true) {
		t.Error("the wrong batches are compared")
	}
	if !w.Wants(place, maxCompared, false) || w.Wants(place, 1, false) {
		t.Errorf("not %d messages are compared", maxCompared)
	}
}

func TestMemoryIsGivenBack(t *testing.T) {
	empty := func(w *Watch) bool {
		return !w.busy.Load() && len(w.copies)+len(w.records)+len(w.writers)+len(w.ended) == 0
	}
	w, c, change := opened(3)
	change(func(t *stamp.Table) { t.Close(c) })
	if !empty(w) {
		t.Errorf("a copy that is not stored leaves %+v", w.records)
	}
	w, _, change = opened(2 * maxEnded)
	w.Sweep(1, 1000)
	change(func(t *stamp.Table) { t.Sweep(1, 1<<30) })
	w.Sweep(1, 1000+endedTTL)
	if len(w.records) != maxEnded {
		t.Errorf("%d ended records are kept", len(w.records))
	}
	w.Sweep(1, 1001+endedTTL)
	if !empty(w) {
		t.Errorf("%d old records are kept", len(w.records))
	}
}

// Sensor readings recur, also those that no sample has met twice. Payments don't, even beside a heartbeat.
func TestTopicWhoseValuesRecur(t *testing.T) {
	const readings, payments, heartbeat = 1, 2, 1 << 40
	w := new(Watch)
	random := rand.New(rand.NewPCG(1, 2))
	for i := range uint64(400) {
		w.Sample(readings, []stamp.Record{{Sum: random.Uint64N(2000)}})
		w.Sample(payments, []stamp.Record{{Sum: heartbeat}, {Sum: 2048 + 4*i}})
	}
	if !w.repeated.has(content{readings, 2001}) {
		t.Error("an equal reading would count as a retry")
	}
	if !w.repeated.has(content{payments, heartbeat}) || w.repeated.has(content{payments, 2052}) {
		t.Error("heartbeats and payments are not told apart")
	}
}

func TestComparingOfLateMessagesEnds(t *testing.T) {
	var l Late
	if l.NoteResponse(0, LateAfter-1) {
		t.Error("a prompt response is compared")
	}
	if !l.NoteResponse(LateAfter, LateAfter) || !l.NoteResponse(2*LateAfter-1, 0) {
		t.Error("a late response, or the one after it, is not compared")
	}
	new(Watch).FindImpatient(&l, 1, make([]stamp.Record, 2*maxLate))
	if l.NoteResponse(2*LateAfter, LateAfter) {
		t.Errorf("more than %d messages are compared", maxLate)
	}
	if l.NoteResponse(3*LateAfter, 0) || l.timestamps != nil || !l.NoteResponse(4*LateAfter, LateAfter) {
		t.Error("prompt responses don't end the comparing, or it does not begin again")
	}
}
