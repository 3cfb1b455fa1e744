package counts

import (
	"testing"
	"testing/synctest"
	"time"
)

// Harmless conflicts must not hide the few that follow them.
func TestTheLastConflictsAreSampled(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var s ConflictSamples
		samples := s.Listen()
		s.Offer(RuleTopic{}, []byte("first"), make([]Conflict, 100))
		s.Offer(RuleTopic{}, []byte("second"), make([]Conflict, 1))
		s.Offer(RuleTopic{}, []byte("last"), make([]Conflict, 1))
		time.Sleep(2 * sampleInterval)
		if len(samples) != 2 || string((<-samples).Batch) != "first" || string((<-samples).Batch) != "last" {
			t.Error("the first and the last batch are not the samples")
		}
	})
}
