package wait

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestForEndsWithTheEvent(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		event := time.Now().Add(time.Second)
		if !For(Limit, func() bool { return time.Now().After(event) }) {
			t.Error("the event was missed")
		}
		if late := time.Since(event); late > 50*time.Millisecond {
			t.Errorf("it returned %v after the event", late)
		}
	})
}

func TestForEndsAtItsLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		begun := time.Now()
		if For(time.Second, func() bool { return false }) {
			t.Error("it reports an event that never came")
		}
		if took := time.Since(begun); took < time.Second || took > 1050*time.Millisecond {
			t.Errorf("it returned after %v, want one second", took)
		}
	})
}

// The limit passes during a call. What has happened meanwhile still counts.
func TestForLooksOnceMoreAfterItsLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		calls := 0
		slow := func() bool {
			calls++
			time.Sleep(time.Minute)
			return calls > 1
		}
		if !For(time.Second, slow) {
			t.Error("the event was missed")
		}
	})
}
