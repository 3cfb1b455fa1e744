package filling

import (
	"testing"
	"testing/synctest"
	"time"
)

// idlePods returns two pods whose topic is idle, and has just got records past them.
func idlePods(t *testing.T, f *fleet, records int64) []*Filler {
	pods := []*Filler{f.startPod(t), f.startPod(t)}
	time.Sleep(100 * time.Second)
	f.topics[only].end.Add(records)
	time.Sleep(8 * time.Second)
	if f.topics[only].isRead() {
		t.Fatal("control: the records were read without a write")
	}
	return pods
}

func TestTheFirstWriteAfterAPauseWaitsForALook(t *testing.T) {
	for n, records := range []int64{1, 10} { // each takes a second
		synctest.Test(t, func(t *testing.T) {
			f := newFleet(1, 0, time.Second)
			pod := idlePods(t, f, records)[n]
			if write(pod, only); !f.topics[only].isRead() {
				t.Errorf("the write went on before %d records were read", records)
			}
			if took := write(pod, only); took > 0 {
				t.Errorf("the second write has waited for %v", took)
			}
		})
	}
}

func TestTheFirstWriteAfterAPauseOutwaitsNoHangingLeader(t *testing.T) {
	for name, hangsAtFetch := range map[string]bool{"at once": false, "in a Fetch": true} {
		synctest.Test(t, func(t *testing.T) {
			f := newFleet(1, 0, time.Hour)
			pod := idlePods(t, f, 1)[0]
			if !hangsAtFetch {
				f.leader.Store(hangingBroker)
			}
			if took := write(pod, only); took == 0 || took > 4*time.Second {
				t.Errorf("%s: the write has waited for %v", name, took)
			}
		})
	}
}
