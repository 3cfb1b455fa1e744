package clock

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestSecondsAdvanceOnlyAtTick(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := New()
		time.Sleep(2900 * time.Millisecond)
		if got := c.Seconds(); got != 0 {
			t.Errorf("%d seconds before the tick, want 0", got)
		}
		if ticked := c.Tick(); ticked != 2 || c.Seconds() != 2 {
			t.Errorf("Tick returns %d and Seconds %d, want 2", ticked, c.Seconds())
		}
	})
}

func TestReadingsConvertBackToTimes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := New()
		time.Sleep(3 * time.Second)
		then, seconds, nanoseconds := time.Now(), c.Tick(), c.Now()
		time.Sleep(time.Hour)
		if got := c.At(seconds); !got.Equal(then) {
			t.Errorf("At returns %v, want %v", got, then)
		}
		if got := c.After(nanoseconds, time.Minute).Sub(then); got != time.Minute {
			t.Errorf("After returns a time %v later, want a minute", got)
		}
	})
}
