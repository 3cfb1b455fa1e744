package conflicts

import (
	"fmt"
	"sync/atomic"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/internal/report/counts"
)

func TestASampleAsksForLittleMoreThanItsOriginal(t *testing.T) {
	t.Parallel()
	s := newStage(t)
	var asked atomic.Int32
	s.broker.ControlKey(int16(kmsg.Fetch), func(req kmsg.Request) (kmsg.Response, error, bool) {
		asked.Add(req.(*kmsg.FetchRequest).MaxBytes)
		return nil, nil, false
	})
	for n := range 20 {
		var sample counts.Sample
		sample.Rule = fmt.Sprint(n)
		s.offer(t, sample, 1, 1)
	}
	for of, repeats := range s.Repeats() {
		if repeats.Compared != 1 {
			t.Errorf("sample %s: %+v", of.Rule, repeats)
		}
	}
	if asked.Load() > 1<<20 {
		t.Errorf("20 samples have asked for %d bytes", asked.Load())
	}
}
