package replay

import "testing"

// A producer's retry with the sequence number 1 is stored again at offset 9, after another producer's tombstone. The next
// retry reaches another process.
func TestRetryWithoutAnIDFollowsARewrite(t *testing.T) {
	for name, c := range map[string]struct {
		by        Stamp
		recordKey uint64
		from      int64
		isAgain   bool
	}{
		"its next record":           {Stamp{ProducerID: 7, Sequence: 2}, 1, 2, true},
		"one whose offset is lost":  {Stamp{ProducerID: 7, Sequence: 2}, 1, NoOffset, true},
		"one that lies after it":    {Stamp{ProducerID: 7, Sequence: 2}, 1, 10, false},
		"the last copy itself":      {Stamp{ProducerID: 7, Sequence: 1}, 1, 9, false},
		"an earlier record":         {Stamp{ProducerID: 7, Sequence: 0}, 1, 0, false},
		"another record key":        {Stamp{ProducerID: 7, Sequence: 2}, 2, 2, false},
		"another producer's record": {Stamp{ProducerID: 8, Sequence: 2}, 1, 2, false},
	} {
		m := NewMemory(10, 100)
		first := Record{RecordKey: 1, ID: ID{1}, State: Stored, From: 1, Barrier: Barrier{End: 5, By: Stamp{ProducerID: -1}}}
		found := m.FindRepeats(Batch{By: Stamp{ProducerID: 7, Sequence: 1}, Records: []Record{first}})
		barriers := make(map[uint64]Barrier)
		for _, change := range append(found.Openings(), m.Stored(found, Written{End: 10, OffsetOf: func(int) int64 { return 9 }})...) {
			barriers[change.RecordKey] = barriers[change.RecordKey].With(change)
		}

		retry := Record{RecordKey: c.recordKey, ID: ID{2}, IsOldWithoutID: true, State: Stored, From: c.from}
		retry.Rewrites = new(barriers[RewritesKey(c.recordKey, c.by.ProducerID)])
		if isAgain := NewMemory(10, 200).FindRepeats(Batch{By: c.by, Records: []Record{retry}}).Again != nil; isAgain != c.isAgain {
			t.Errorf("%s: stored again is %v", name, isAgain)
		}
	}
}

// A producer retries its sequence 5, after another producer's old record. One of its own records was stored again before.
func TestRetryBeforeARewrite(t *testing.T) {
	for rewritten, isAgain := range map[int32]bool{4: true, 6: false} {
		f := NewMemory(10, 100).FindRepeats(Batch{By: Stamp{ProducerID: 1, Sequence: 5}, Records: []Record{{
			RecordKey: 1, ID: ID{1}, State: Stored,
			Barrier:  Barrier{End: 9, By: Stamp{ProducerID: 2}},
			Rewrites: &Barrier{End: 7, By: Stamp{ProducerID: 1, Sequence: rewritten}},
		}}})
		if (f.Again != nil) != isAgain {
			t.Errorf("after a rewrite of sequence %d, these are stored again: %v", rewritten, f.Again)
		}
	}
}

// A tombstone and a value are stored in their order. An attempt to store both again may have failed between the two.
func TestRetryAfterAFailedRewrite(t *testing.T) {
	for open, want := range map[uint64]int{0: 0, 1: 1} {
		rewrites := &Barrier{Open: open, By: Stamp{ProducerID: 1, Sequence: 1}}
		f := NewMemory(10, 100).FindRepeats(Batch{By: Stamp{ProducerID: 1}, Records: []Record{
			{RecordKey: 1, ID: ID{1}, IsOldWithoutID: true, State: Stored, From: 3, Rewrites: rewrites},
			{RecordKey: 1, ID: ID{2}, State: Stored, From: 4, Rewrites: rewrites},
		}})
		if len(f.Again) != want {
			t.Errorf("with the mark %+v, these are stored again: %v", rewrites, f.Again)
		}
	}
}
