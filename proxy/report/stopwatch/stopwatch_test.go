package stopwatch

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/oncegate/oncegate/proxy/stats"
	"github.com/oncegate/oncegate/proxy/step"
	"github.com/oncegate/oncegate/proxy/step/clock"
)

func TestOnlyOncegatesTimeIsCounted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const before, broker, after = 2 * time.Millisecond, time.Second, 3 * time.Millisecond
		var w Watch
		var added stats.Latencies
		c := clock.New()
		time.Sleep(time.Second) // the time 0 means "not timed"
		for range 2 * TimedEach {
			p := new(step.Request)
			w.Arrive(c)
			w.Queued(p)
			time.Sleep(before)
			w.Forward(c)
			time.Sleep(broker)
			w.Answer(c, p)
			w.Gathered(p)
			time.Sleep(after)
			w.Writing(c, &added)
		}
		if count, sum, _ := added.Read(); count != 2 || sum != 2*(before+after) {
			t.Errorf("%v were added to %d requests, want %v and 2", sum, count, 2*(before+after))
		}
	})
}

func TestOneRequestIsTimedAtATime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var w Watch
		c := clock.New()
		time.Sleep(time.Second)
		for i := range 2 * TimedEach {
			p := new(step.Request)
			w.Arrive(c)
			w.Queued(p)
			if p.Timed != (i == 0) {
				t.Errorf("request %d: Timed is %v", i, p.Timed)
			}
		}
	})
}
