package replay

import "testing"

// An idempotent producer has sent a value, a tombstone and another value. Their retry comes to a process that knows only the
// barrier, and must store nothing again.
func TestRetryBySequenceIsNoReplay(t *testing.T) {
	by := Stamp{ProducerID: 7, Sequence: 10}
	tombstoneBy := Stamp{ProducerID: 7, Sequence: 11}
	for name, c := range map[string]struct {
		state   State
		barrier Barrier
	}{
		"stored":                    {Stored, Barrier{End: 2, By: tombstoneBy}},
		"stored, with an open mark": {Stored, Barrier{Open: 1, By: tombstoneBy}},
		"pending":                   {Pending, Barrier{Open: 1, By: tombstoneBy}},
	} {
		for _, size := range []int{1, 3} {
			m, barrier := NewMemory(10, 100), c.barrier
			for first := 0; first < 3; first += size {
				b := Batch{By: by}
				b.By.Sequence += int32(first)
				for i := first; i < first+size; i++ {
					r := Record{RecordKey: 1, ID: ID{uint64(i + 1)}, IsOldWithoutID: i == 1, State: c.state, From: int64(i), Barrier: barrier}
					if c.state == Pending {
						r.From, r.Slot = 0, 5
					}
					b.Records = append(b.Records, r)
				}
				f := m.FindRepeats(b)
				if f.Again != nil {
					t.Errorf("%s, batches of %d: stored again: %+v", name, size, f.Again)
				}
				for _, change := range append(f.Openings(), m.Stored(f, Written{0, func(i int) int64 { return int64(first + i) }})...) {
					barrier = barrier.With(change)
				}
			}
			if barrier.Open != 0 || barrier.End != 2 {
				t.Errorf("%s, batches of %d: the mark is %+v", name, size, barrier)
			}
		}
	}
}

// A tombstone's batch has failed, and nobody knows where it lies. The repeats of a later value are skipped.
func TestNewValueClosesAnOpenBarrier(t *testing.T) {
	w := newWorld(100)
	after := message{1, 2}
	w.barriers[1] = Barrier{Open: 1, By: Stamp{ProducerID: -1}}
	if written := w.send(noSender, 1, after, after); written != 1 {
		t.Errorf("the later value is written %d times", written)
	}
}

// An idempotent producer's repeat is to be stored again, but its batch fails. Its retry must not be skipped.
func TestRetryOfARepeatIsStoredAgain(t *testing.T) {
	m, barrier := NewMemory(10, 100), Barrier{End: 2, By: Stamp{ProducerID: 7}}
	for attempt := range 2 {
		f := m.FindRepeats(Batch{By: Stamp{ProducerID: 7, Sequence: 1}, Records: []Record{{RecordKey: 1, ID: ID{1}, State: Stored, Barrier: barrier}}})
		if len(f.Again) != 1 {
			t.Fatalf("attempt %d is skipped", attempt)
		}
		barrier = barrier.With(f.Openings()[0])
	}
}

// A busy record key has had a tombstone. Each value is repeated after the next one. That must not go on being stored.
func TestNewValueEndsABarrier(t *testing.T) {
	for _, size := range []int{1, 2} {
		w := newWorld(100)
		w.send(noSender, 1, message{1, 1}, message{row: 1})
		for id := uint64(2); id < 6; id++ {
			if written := w.send(noSender, size, message{1, id}, message{1, id - 1}); written != 1 {
				t.Errorf("batches of %d: with the value %d, %d records are written", size, id, written)
			}
		}
	}
}

// The topic does not show that a value was written as an old record, so its reader reports a new value.
func TestOldRecordDoesNotEndItsOwnBarrier(t *testing.T) {
	written, read := Change{Closes: true, End: 5, Last: ID{1}}, Change{Closes: true, Newer: 5}
	for _, barrier := range []Barrier{Barrier{}.With(written).With(read), Barrier{}.With(read).With(written)} {
		if !barrier.IsLive() {
			t.Errorf("%+v is over", barrier)
		}
		if barrier.With(Change{Closes: true, Newer: 6}).IsLive() {
			t.Errorf("the next value does not end %+v", barrier)
		}
	}
}

// The retry of a repeat has a pending tombstone of another record key behind it. That proves nothing for the repeat.
func TestPendingTombstoneSparesNoOtherRecordKey(t *testing.T) {
	repeat := Record{RecordKey: 1, ID: ID{1}, State: Stored, Barrier: Barrier{End: 2, By: Stamp{ProducerID: 7}}}
	tombstone := Record{RecordKey: 2, ID: ID{2}, IsOldWithoutID: true, State: Pending, Slot: 5}
	b := Batch{By: Stamp{ProducerID: 7, Sequence: 1}, Records: []Record{repeat, tombstone}}
	if again := NewMemory(10, 100).FindRepeats(b).Again; len(again) != 1 {
		t.Errorf("stored again: %+v", again)
	}
}
