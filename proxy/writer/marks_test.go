package writer

import (
	"testing"
	"time"

	"github.com/oncegate/oncegate/proxy/writer/core"
)

// A client's retries are searched for one after the other. With a pause for each, 100 partitions would wait for 100 seconds.
func TestPartitionsShareThePauseBeforeASearch(t *testing.T) {
	s, l := &Set{cfg: new(Config)}, new(link)
	pauseAt := func(now time.Duration) time.Duration {
		w, mark := new(Writer), core.Stamp{ProducerID: -1, Epoch: 1}
		w.core.Add(core.Part[*Part]{Origin: core.Inherited, Stamp: mark, Records: 1})
		w.core.Look(w.core.Plan(0))
		w.core.NotFound(mark, core.Absent)
		return max(0, s.searchPause(w, l, int64(now)))
	}
	for _, c := range []struct{ lostAt, now, want time.Duration }{
		{0, 5000, 1000},
		{0, 5400, 600},
		{0, 7000, 0},
		{7500, 8000, 1000}, // another connection has ended with a mark in flight
	} {
		s.cfg.markLostAt.Store(int64(c.lostAt * time.Millisecond))
		if got := pauseAt(c.now * time.Millisecond); got != c.want*time.Millisecond {
			t.Errorf("at %d ms, the pause is %v, not %d ms", c.now, got, c.want)
		}
	}
}
