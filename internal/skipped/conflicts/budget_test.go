package conflicts

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestLargeBatchesMakeSamplesRarer(t *testing.T) {
	for size, inAnHour := range map[int]int{16 << 10: 3600, 1 << 20: 170, 8 << 20: 22} {
		synctest.Test(t, func(t *testing.T) {
			b, began, samples := newBudget(), time.Now(), 0
			for b.awaitSample(t.Context()) == nil && time.Since(began) < time.Hour {
				b.pay(size)
				samples++
			}
			if samples < inAnHour || samples > inAnHour*21/20 {
				t.Errorf("%d samples of %d bytes", samples, size)
			}
		})
	}
}
