package restore

import (
	"testing"

	"github.com/oncegate/oncegate/internal/skipped/inbox/ledger"
)

func TestLargeLettersAreShownWithinALimitOfBytes(t *testing.T) {
	s, l := new(comparison).newShown(), Letter{}
	l.Value = make([]byte, 1<<20)
	for i := range uint64(100) {
		l.Standing.Key = ledger.Key{i}
		s.addConflict(&l, message{})
		s.addRepeat(&l, message{})
	}
	if len(s.isListed) != 100 || len(s.conflicts) > 17 || len(s.repeats) > 5 || len(s.repeats) == 0 {
		t.Errorf("of %d conflicts, %d are kept, and %d repeats", len(s.isListed), len(s.conflicts), len(s.repeats))
	}
}
