package dedup

import "testing"

// Look tells what is stored and what waits, and no more windows than asked for.
func TestLook(t *testing.T) {
	table := NewTable(Options{})
	send := func(producer int64, first int32) *Batch {
		b := &Batch{Topic: 1, ProducerID: producer, First: first, Last: first, Link: 1, Leader: 1}
		table.Submit(b, 7)
		return b
	}
	for first := range int32(MaxInFlight + 2) {
		table.Stored(send(1, first), int64(first), 7, nil)
	}
	send(2, 0)
	send(2, 1) // waits for the one before

	seen := make(map[int64]View)
	if table.Look(10, func(v View) { seen[v.ProducerID] = v }) {
		t.Error("it has left windows out")
	}
	for producer, want := range map[int64]View{
		1: {Key: Key{Topic: 1, ProducerID: 1}, Stored: MaxInFlight, Used: 7},
		2: {Key: Key{Topic: 1, ProducerID: 2}, Waiting: 1, Used: 7},
	} {
		if seen[producer] != want {
			t.Errorf("producer %d: %+v, not %+v", producer, seen[producer], want)
		}
	}

	n := 0
	if more := table.Look(1, func(View) { n++ }); !more || n != 1 {
		t.Errorf("asked for one window, it gave %d; more: %v", n, more)
	}
}
