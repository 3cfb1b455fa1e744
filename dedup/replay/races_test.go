package replay

import (
	"slices"
	"testing"
)

// Offsets of records that are not stored.
const isFree, isPending = -2, -3

// racedAt returns the records that FindRaced finds if the batch's records have these offsets.
func racedAt(f *Findings, offsets ...int64) (indexes []int) {
	for _, again := range f.FindRaced(func(i int) (State, int64) {
		switch offsets[i] {
		case isFree:
			return New, NoOffset
		case isPending:
			return Pending, NoOffset
		}
		return Stored, offsets[i]
	}) {
		indexes = append(indexes, again.Index)
	}
	return indexes
}

// A batch has a new value, a tombstone, two more new values, and one for another record key.
func TestValuesThatAnotherProducerStoresMeanwhile(t *testing.T) {
	for name, c := range map[string]struct {
		offsets []int64
		want    []int
	}{
		"nothing is stored":            {[]int64{isFree, isFree, isFree, isFree, isFree}, nil},
		"they are only pending":        {[]int64{isPending, isFree, isPending, isPending, isPending}, nil},
		"the tombstone is not written": {[]int64{1, isFree, 2, 3, 4}, []int{2, 3}},
		"it lies before them":          {[]int64{1, 2, 3, 4, 0}, nil},
		"it lies between them":         {[]int64{1, 3, 2, 4, 0}, []int{2, 3}},
		"its offset is not known":      {[]int64{1, NoOffset, 3, isFree, 0}, []int{2}},
		"a value's offset is unknown":  {[]int64{1, 2, 3, NoOffset, 0}, []int{3}},
	} {
		f := NewMemory(10, 100).FindRepeats(Batch{By: Stamp{ProducerID: -1}, Records: []Record{
			{RecordKey: 1, ID: ID{1}}, {RecordKey: 1, IsOldWithoutID: true}, {RecordKey: 1, ID: ID{2}}, {RecordKey: 1, ID: ID{3}}, {RecordKey: 2, ID: ID{4}},
		}})
		if got := racedAt(f, c.offsets...); !slices.Equal(got, c.want) {
			t.Errorf("%s: the records %v are stored again, want %v", name, got, c.want)
		}
		if isLastNew := !slices.Contains(c.want, 3); (len(f.ending) > 0) != isLastNew {
			t.Errorf("%s: that a new value ends the mark is %v", name, !isLastNew)
		}
	}
}

// A tombstone lies at offset 4. Another producer is still writing the first copy of a repeat.
func TestRepeatWaitsForItsFirstCopy(t *testing.T) {
	none := Stamp{ProducerID: -1}
	for _, barrier := range []Barrier{{End: 5, By: none}, {Open: 1, By: none}} {
		for offset, want := range map[int64][]int{3: {0}, NoOffset: {0}, 5: nil, isFree: nil} {
			f := NewMemory(10, 100).FindRepeats(Batch{By: none, Records: []Record{{RecordKey: 1, ID: ID{1}, State: Pending, Barrier: barrier}}})
			if due := f.Defer(); due != nil || racedAt(f, isPending) != nil {
				t.Fatal("it is stored again while its first copy can still land")
			}
			if f.NeedsLogEnd() {
				f.NoteLogEnd(5)
			}
			if got := racedAt(f, offset); !slices.Equal(got, want) {
				t.Errorf("%+v: with a first copy at %d, the records %v are stored again, want %v", barrier, offset, got, want)
			}
		}
	}
}

// The repeat's slot can't be read, so its id is freed. Then the store shows the first copy after all.
func TestFreedRepeatIsStoredTooEarly(t *testing.T) {
	none := Stamp{ProducerID: -1}
	f := NewMemory(10, 100).FindRepeats(Batch{By: none, Records: []Record{{RecordKey: 1, ID: ID{1}, State: Pending, Barrier: Barrier{End: 5, By: none}}}})
	f.Defer()
	if racedAt(f, isFree) != nil || racedAt(f, 3) == nil {
		t.Error("it must be stored again once it is known to lie before the tombstone")
	}
}

// A batch has a repeat that becomes unresolved, and a new value. Another producer stores that value first.
func TestValueAfterAnUnresolvedOneIsStoredMeanwhile(t *testing.T) {
	batch := func(first State) Batch {
		return Batch{By: Stamp{ProducerID: -1}, Records: []Record{{RecordKey: 1, ID: ID{1}, State: first}, {RecordKey: 1, ID: ID{2}}}}
	}
	m := NewMemory(10, 100)
	f := m.FindRepeats(batch(Pending))
	m.NoteUnresolved(Short(ID{1}))
	f = m.FindAfterUnresolved(f, batch(New))
	if got := racedAt(f, isFree, 7); !slices.Equal(got, []int{1}) {
		t.Errorf("the records %v are stored again, want the second", got)
	}
}

// An unresolved record was written into a slot at offset 8, which can't be read. Then its id turns out to be stored.
func TestCopyInAnUnreadSlot(t *testing.T) {
	for offset, want := range map[int64][]int{7: {0}, 8: nil} {
		m := NewMemory(10, 100)
		m.NoteUnresolved(Short(ID{1}))
		f := m.FindRepeats(Batch{By: Stamp{ProducerID: -1}, Records: []Record{{RecordKey: 1, ID: ID{1}}}})
		f.NoteUnreadSlot([]int{0}, 8)
		if got := racedAt(f, offset); !slices.Equal(got, want) {
			t.Errorf("with a known copy at %d, the records %v are stored again, want %v", offset, got, want)
		}
	}
}

// A retry has two tombstones that are stored, each before a value. The first value is not stored yet.
func TestTombstoneThatIsStoredTooEarly(t *testing.T) {
	f := NewMemory(10, 100).FindRepeats(Batch{By: Stamp{ProducerID: 1}, Records: []Record{
		{RecordKey: 1, ID: ID{1}, IsOldWithoutID: true, State: Stored, From: 3}, {RecordKey: 1, ID: ID{2}},
		{RecordKey: 1, ID: ID{3}, IsOldWithoutID: true, State: Stored, From: 4}, {RecordKey: 1, ID: ID{4}, State: Stored, From: 5},
	}})
	if got := racedAt(f, 3, isFree, 4, 5); !slices.Equal(got, []int{2, 3}) {
		t.Errorf("the records %v are stored again, want the second tombstone and its value", got)
	}
}

// A tombstone lies at an unknown offset. The value after it is stored again, but only once.
func TestUnknownOffsetCausesOneCopy(t *testing.T) {
	f := NewMemory(10, 100).FindRepeats(Batch{By: Stamp{ProducerID: -1}, Records: []Record{{RecordKey: 1, IsOldWithoutID: true}, {RecordKey: 1, ID: ID{1}}}})
	if first, second := racedAt(f, NoOffset, 3), racedAt(f, NoOffset, 4); first == nil || second != nil {
		t.Errorf("the records %v are stored again, and then %v", first, second)
	}
}

// A new value is written beside a tombstone. The tombstone's batch fails first, and may lie after the value.
func TestFailedBatchKeepsItsBarrierOpen(t *testing.T) {
	m, none := NewMemory(10, 100), Stamp{ProducerID: -1}
	tombstone := m.FindRepeats(Batch{By: none, Records: []Record{{RecordKey: 1, IsOldWithoutID: true}}})
	barrier := Barrier{}.With(tombstone.Openings()[0])
	value := m.FindRepeats(Batch{By: none, Records: []Record{{RecordKey: 1, ID: ID{1}, Barrier: barrier}}})
	barrier = barrier.With(m.Reopenings(tombstone)[0])
	barrier = barrier.With(m.Stored(value, Written{End: 4, OffsetOf: func(int) int64 { return 3 }})[0])
	if !barrier.IsLive() {
		t.Errorf("the value has ended the mark: %+v", barrier)
	}
}
