package retries

import (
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
