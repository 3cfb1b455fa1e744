package dedup

import "testing"

// A sweep looks at no more than limit windows, however many there are, so that the caller's
// lock is not held for long. Repeated sweeps reach all windows.
func TestSweepIsBounded(t *testing.T) {
	const busy, idle, limit = 1000, 50, 10
	given := 0
	table := NewTable(Options{Demote: func(Snapshot) { given++ }})
	for i := range busy + idle {
		used := uint32(100)
		if i >= busy {
			used = 1
		}
		b := &Batch{Topic: 1, ProducerID: int64(i), Link: 1}
		table.Submit(b, used)
		table.Stored(b, int64(i), used, nil)
	}
	most, sweeps := 0, 0
	for ; given < idle && sweeps < 10_000; sweeps++ {
		most = max(most, table.Sweep(50, limit))
	}
	if given != idle || table.Stats().Windows != busy || most > limit {
		t.Errorf("%d of %d idle windows were given away in %d sweeps, up to %d at once; %d are left", given, idle, sweeps, most, table.Stats().Windows)
	}
	if sweeps < (busy+idle)/limit/4 {
		t.Errorf("%d sweeps of %d windows each have looked at %d", sweeps, limit, busy+idle)
	}
}
