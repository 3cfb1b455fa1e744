package keys

import (
	"slices"
	"testing"
)

// A program has sent a history of one record key. Then it sends any part of it again, up to the end, with
// or without its tombstones, in batches of any size. The log must end as the history does, and without a tombstone nothing is stored twice.
func TestReplayEndsAsItsHistory(t *testing.T) {
	const length = 6
	wrongWithout := 0
	for deletes := range 1 << length {
		var history []Record // an id is its position; a tombstone has none
		for i := range uint64(length) {
			if deletes>>i&1 == 0 {
				history = append(history, Record{Key: Key{i + 1}, Mark: i + 1})
			} else {
				history = append(history, Record{})
			}
		}
		for way := range 2 * length {
			from, again := way/2, slices.Clone(history[way/2:])
			if way%2 == 1 && history[length-1].Mark != 0 {
				again = slices.DeleteFunc(again, func(r Record) bool { return r.Mark == 0 })
			}
			for size := 1; size <= 2*length; size++ {
				sent := slices.Concat(history, again)
				log, last := logOf(sent, size, NewTombstones(100, 0, size%2 == 0)), history[length-1].Mark
				if log[len(log)-1] != last || deletes == 0 && len(log) != length {
					t.Fatalf("tombstones at %06b, again from %d, batches of %d: the log is %v", deletes, from, size, log)
				}
				if log = logOf(sent, size, nil); log[len(log)-1] != last {
					wrongWithout++
				}
			}
		}
	}
	if wrongWithout == 0 {
		t.Error("the control never ends with a wrong value")
	}
}

// An id that is new behind a tombstone is stored once.
func TestRepeatBehindATombstoneIsLeftOut(t *testing.T) {
	one := Record{Key: Key{1}, Mark: 1}
	for size := 1; size <= 3; size++ {
		if log := logOf([]Record{{}, one, one}, size, NewTombstones(100, 0, false)); !slices.Equal(log, []uint64{0, 1}) {
			t.Errorf("batches of %d: the log is %v", size, log)
		}
	}
}

// An idempotent producer's batch "value, tombstone" is pending. Its retry must not put the value last.
func TestRetryIsNotBehindItsOwnTombstone(t *testing.T) {
	for producer, want := range map[int64]int{7: 0, 8: 1} {
		table, ts := NewTable(NewWindow(100, 1000)), NewTombstones(100, 0, false)
		batch, rows := []Record{{Key: Key{1}}, {Key: Key{2}}}, []Row{{Key: 1}, {Key: 1, Deletes: true}}
		ts.Pass(table, batch, rows, Slot{}, Stamp{ProducerID: 7})
		table.Submit(batch, Slot{})
		if again := ts.Pass(table, batch, rows, Slot{First: 2}, Stamp{ProducerID: producer}).Again; again != want {
			t.Errorf("producer %d writes %d records again, want %d", producer, again, want)
		}
	}
}

const refusedMark = 99

// A program sends "tombstone, value, value" twice, and Kafka refuses the first value each time.
func TestARefusedValueEndsNoTombstone(t *testing.T) {
	history := []Record{{}, {Key: Key{1}, Mark: refusedMark}, {Key: Key{2}, Mark: 2}}
	for _, shared := range []bool{false, true} {
		if log := logOf(slices.Concat(history, history), 1, NewTombstones(100, 0, shared)); !slices.Equal(log, []uint64{0, 2, 0, 2}) {
			t.Errorf("shared %v: the log is %v", shared, log)
		}
	}
}

// The first new value behind a tombstone gets no answer. Its retry goes into the same slot.
func TestRetryOfANewValueIsNoRepeat(t *testing.T) {
	table, ts := NewTable(NewWindow(100, 1000)), NewTombstones(100, 0, false)
	ts.Pass(nil, []Record{{}}, []Row{{Key: 1, Deletes: true}}, Slot{}, Stamp{ProducerID: -1})
	for _, slot := range []Slot{{First: 1}, {First: 2}} {
		batch := []Record{{Key: Key{1}}}
		if p := ts.Pass(table, batch, []Row{{Key: 1}}, slot, Stamp{ProducerID: -1}); p.Again != 0 || len(p.Ends) != 1 || table.Submit(batch, slot).Claim.Slot.First != 1 {
			t.Errorf("for %v: %+v", slot, p)
		}
	}
}

// logOf returns the marks of the records that are stored.
func logOf(sent []Record, size int, ts *Tombstones) (log []uint64) {
	table := NewTable(NewWindow(100, 1000))
	for batch := range slices.Chunk(slices.Clone(sent), size) {
		slot, rows := Slot{First: int32(len(log))}, make([]Row, len(batch))
		for i, r := range batch {
			rows[i] = Row{Key: 1, Deletes: r.Mark == 0}
		}
		var passed Passed
		if ts != nil {
			passed = ts.Pass(table, batch, rows, slot, Stamp{ProducerID: -1})
		}
		v := table.Submit(batch, slot)
		if slices.ContainsFunc(batch, func(r Record) bool { return r.Mark == refusedMark }) {
			table.Refused(v.Claim)
			continue
		}
		if ts != nil {
			ts.Stored(passed)
		}
		if v.Claim != nil {
			table.Acknowledged(&v, batch, int64(len(log)))
		}
		for _, i := range v.Write {
			log = append(log, batch[i].Mark)
		}
	}
	return log
}
