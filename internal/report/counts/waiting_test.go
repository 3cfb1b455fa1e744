package counts

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestShortWaitsDoNotHideALongOne(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var w Waiting
		check := func(when string, wantTotal time.Duration, wantLong bool) {
			time.Sleep(time.Second)
			w.Begin()()
			if total, isAnyLong := w.Take(); total != wantTotal || isAnyLong != wantLong {
				t.Errorf("%s: %v, %t", when, total, isAnyLong)
			}
		}
		end := w.Begin()
		check("in its first period", time.Second, false)
		check("in the next", time.Second, true)
		end()
		check("at rest", 0, false)
	})
}
