package dedup

import "testing"

func TestOccupancyAndVerified(t *testing.T) {
	t.Parallel()
	table := NewTable(Options{})
	submit := func(sequence int32, leader uint32) *Batch {
		b := &Batch{Topic: 1, ProducerID: 7, First: sequence, Last: sequence, Link: 1, Leader: leader}
		if v := table.Submit(b, 0); v.Kind != Forward {
			t.Fatalf("sequence %d: verdict %+v", sequence, v)
		}
		return b
	}
	table.Stored(submit(0, 1), 0, 0, nil)
	first, second, third := submit(1, 1), submit(2, 1), submit(3, 1)
	table.Stored(first, 1, 0, nil)
	table.Failed(second, CodeRequestTimedOut, 0, nil)
	table.Lost(third, nil)
	if s := table.Stats(); s.Occupancy != [MaxInFlight]uint64{1, 1, 1} || s.Verified != 0 {
		t.Errorf("under one leader: %+v", s)
	}
	table.Stored(submit(2, 2), 2, 0, nil)
	table.Stored(submit(3, 2), 3, 0, nil)
	if s := table.Stats(); s.Occupancy != [MaxInFlight]uint64{3, 1, 1} || s.Verified != 1 {
		t.Errorf("under the next: %+v", s)
	}
}
