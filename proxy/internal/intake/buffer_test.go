package intake

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/oncegate/oncegate/proxy/internal/clock"
)

// What may wait unsent for the broker follows the pace at which the broker takes requests.
func TestUnsentFollowsThePace(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		unsent, c := SlowUnsent, clock.New()
		pace := Pace{LimitUnsent: func(bytes int) { unsent = bytes }}
		const request = 64 << 10
		for _, phase := range []struct {
			name      string
			perSecond int // bytes
			lasts     time.Duration
			want      int
		}{
			{"a short burst", 1 << 30, 3 * time.Millisecond, SlowUnsent},
			{"slow", 8 << 20, 2 * time.Second, SlowUnsent},
			{"busy", 32 << 20, 2 * time.Second, busyUnsent},
			{"fast", 128 << 20, 2 * time.Second, fastUnsent},
			{"busy again", 32 << 20, 2 * time.Second, busyUnsent},
			{"fast again", 128 << 20, 2 * time.Second, fastUnsent},
			{"throttled", request, time.Second, SlowUnsent},
		} {
			for began := time.Now(); time.Since(began) < phase.lasts; {
				pace.Note(nil, request, c)
				time.Sleep(time.Second * request / time.Duration(phase.perSecond))
				pace.Watch(nil, c.Now())
			}
			if unsent != phase.want {
				t.Errorf("%s: %d bytes may wait, want %d", phase.name, unsent, phase.want)
			}
		}
	})
}
