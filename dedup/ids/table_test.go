package ids

import (
	"syscall"
	"testing"
	"time"
)

// Each id of a large batch comes twice. That must be quick, since every client waits for it.
func TestManyIDsComeTwice(t *testing.T) {
	const n = 1 << 18
	batch := make([]Record, 2*n)
	for i := range batch {
		batch[i].ID = ID{uint64(i % n), 1}
	}
	began := processorTime(t)
	v := NewTable(NewWindow(1)).Submit(batch, Slot{})
	if took := processorTime(t) - began; took > 5*time.Second || len(v.Write) != n {
		t.Errorf("Submit took %v, and %d records are written", took, len(v.Write))
	}
}

// An id was forgotten and claimed again. After a restart with a longer window, or with more room,
// it is both stored and pending. Its claim must still come to an end.
func TestIDThatIsStoredAndPending(t *testing.T) {
	stored, batch := NewWindow(4), []Record{{ID: ID{1}}}
	stored.Add(ID{1}, Place{})
	table := NewTable(stored)
	c := table.Restore(Slot{ProducerID: 1}, 1, batch)
	v := table.Submit(batch, Slot{ProducerID: 2})
	if v.Claim != c || len(v.Write) != 1 || !v.Last {
		t.Fatalf("the record is not written into its slot: %+v", v)
	}
	table.Acknowledged(&v, batch, 7)
	if v = table.Submit(batch, Slot{ProducerID: 2}); v.Claim != nil || v.Offset(0, -1) != 7 {
		t.Fatalf("the record does not count as stored at 7: %+v", v)
	}
}

// processorTime returns what the process has used. Unlike the clock, it doesn't grow on a busy machine.
func processorTime(t *testing.T) time.Duration {
	t.Helper()
	var usage syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &usage); err != nil {
		t.Fatal(err)
	}
	return time.Duration(usage.Utime.Nano() + usage.Stime.Nano())
}

// A claim's ids may move to other claims one by one. The journal must still get those that remain.
func TestClaimIsListedWithoutItsFirstID(t *testing.T) {
	table := NewTable(NewWindow(10))
	batch := []Record{{ID: ID{1}}, {ID: ID{2}}}
	claim := table.Submit(batch, Slot{ProducerID: 1}).Claim
	table.Found(table.Restore(claim.Slot, claim.At, batch[:1]), nil, -1)
	if all := table.Claims(); len(all) != 1 || all[0] != claim {
		t.Errorf("the claims are %v, want the one in which the second id is pending", all)
	}
}

// An id has moved from one claim to another. The first slot then turns out to be empty.
func TestOldClaimFreesNoIDOfAnother(t *testing.T) {
	batch := []Record{{ID: ID{1, 1}, Fingerprint: 1}}
	table := NewTable(NewWindow(1))
	old := table.Submit(batch, Slot{ProducerID: 1}).Claim
	current := table.Restore(Slot{ProducerID: 2}, 1, batch)
	table.Found(old, nil, -1)
	if table.PendingIn(batch[0].ID) != current {
		t.Error("the id is no longer pending in its second slot")
	}
}
