package retries

import "testing"

func TestQuotaBeginsAnewEachSecond(t *testing.T) {
	var q Quota
	for second := range uint32(3) {
		taken := 0
		for range 2 * maxPerSecond {
			if q.Takes(second) {
				taken++
			}
		}
		if taken != maxPerSecond {
			t.Errorf("second %d has %d batches", second, taken)
		}
	}
}
