package backoff

import (
	"context"
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

func TestPausesGrowUntilTheDeadline(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var p Pauses
		var ends []int64
		for began := time.Now(); p.Wait(t.Context(), began.Add(2*time.Second)); {
			ends = append(ends, time.Since(began).Milliseconds())
		}
		if want := []int64{10, 30, 70, 150, 310, 630, 1130, 1630}; !slices.Equal(ends, want) {
			t.Errorf("pauses end at %v, want %v", ends, want)
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Millisecond)
		defer cancel()
		if p.Wait(ctx, time.Time{}) {
			t.Error("a pause outlasts its context")
		}
	})
}
