package firstwrite

import (
	"slices"
	"testing"

	"github.com/oncegate/oncegate/dedup/ids"
)

var firstSlot, otherSlot = ids.Slot{ProducerID: 1}, ids.Slot{ProducerID: 2}

// recordsOf returns a record for each letter. "-" is a record without an id.
func recordsOf(letters string) (all []ids.Record) {
	for _, id := range letters {
		r := ids.Record{Fingerprint: uint64(id)}
		if id != '-' {
			r.ID = ids.ID{uint64(id)}
		}
		all = append(all, r)
	}
	return all
}

// verdict decides on a batch whose ids a shared store has as pending in firstSlot.
func verdict(letters string, newSlot ids.Slot) *ids.Verdict {
	batch := recordsOf(letters)
	table, _ := ids.Shared(batch, slices.Repeat([]ids.Held{{Slot: firstSlot}}, len(batch)), newSlot)
	v := table.Submit(batch, newSlot)
	return &v
}

func TestRetryIsComparedWithTheFirstWrite(t *testing.T) {
	for _, c := range []struct {
		first, retry, others string
		isRepeated           bool
	}{
		{"abc", "abc", "", true},
		{"abc", "cab", "", true},
		{"abc", "b", "ac", false},
		{"abc", "abd", "c", false},
		{"a-b", "ab", "", false},
	} {
		var table Table
		table.Sending(verdict(c.first, firstSlot))
		retry := verdict(c.retry, otherSlot)
		if got := table.IsRepeatedBy(retry); got != c.isRepeated {
			t.Errorf("%s repeats %s: %t", c.retry, c.first, got)
		}
		if got := table.Others(retry.Claim); !slices.Equal(got, recordsOf(c.others)) {
			t.Errorf("%s after %s: the others are %v, want %q", c.retry, c.first, got, c.others)
		}
	}
}

func TestOnlyTheWholeSizeIsProof(t *testing.T) {
	var table Table
	table.InDoubt(verdict("a-b", firstSlot))
	part := verdict("a", otherSlot)
	table.InDoubt(part)
	for size := range 5 {
		if got := table.ProvesAllStored(part.Claim, size); got != (size == 3) {
			t.Errorf("a batch of %d records is proof: %t", size, got)
		}
	}
}

func TestOnlyWritesInDoubtPushOthersOut(t *testing.T) {
	for _, areStored := range []bool{true, false} {
		var table Table
		table.Sending(verdict("ab", firstSlot))
		later := verdict("cd", firstSlot)
		for range maxWeight {
			later.Claim.At++
			table.Sending(later)
			if areStored {
				table.Forget(later.Claim)
			}
		}
		if isKnown := table.IsRepeatedBy(verdict("ab", otherSlot)); isKnown != areStored {
			t.Errorf("the later writes are stored: %t; the first is still known: %t", areStored, isKnown)
		}
	}
}
