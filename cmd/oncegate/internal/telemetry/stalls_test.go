package telemetry

import (
	"slices"
	"testing"

	"github.com/oncegate/oncegate/internal/report/notice"
)

func TestABacklogThatMovesIsOnlyANote(t *testing.T) {
	t.Parallel()
	var (
		moving   = period{isAnswered: true, isWaiting: true, forStore: sampleEach, hasLongWait: true}
		standing = period{isWaiting: true, forStore: sampleEach}
		timeout  = period{isAnswered: true, isWaiting: true, forStore: sampleEach, hasLongWait: true, hasClientLeft: true}
		exit     = period{isAnswered: true, hasClientLeft: true} // of a script, beside a fast store
		forKafka = period{isWaiting: true}
	)
	times := func(n int, p period) []period { return slices.Repeat([]period{p}, n) }
	for name, c := range map[string]struct {
		periods []period
		want    *notice.Kind
	}{
		"a long backlog":            {times(100, moving), notice.StoreIsSlow},
		"large batches":             {slices.Repeat(append(times(1, moving), times(5, standing)...), 10), notice.StoreIsSlow},
		"no answer for 30 seconds":  {append(times(1, moving), times(6, standing)...), notice.StoreIsTooSlow},
		"a client times out":        {[]period{moving, timeout}, notice.StoreIsTooSlow},
		"its next attempt waits":    {append(times(1, timeout), times(11, moving)...), notice.StoreIsTooSlow},
		"it has not happened again": {append(times(1, timeout), times(12, moving)...), notice.StoreIsSlow},
		"the backlog is over":       {[]period{timeout, {isAnswered: true}}, nil},
		"a script has ended before": {[]period{exit, moving}, notice.StoreIsSlow},
		"Kafka does not answer":     {times(2, forKafka), notice.WritesStalled},
	} {
		var s stalls
		var got *notice.Kind
		for _, p := range c.periods {
			got = s.judge(p)
		}
		if got != c.want {
			t.Errorf("%s: the notice is %+v", name, got)
		}
	}
}
