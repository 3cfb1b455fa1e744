package pace

import (
	"slices"
	"testing"
)

func TestLooksSlowDownUntilALoss(t *testing.T) {
	var looks Looks
	var seconds []int64
	for second := int64(1); second < 105; second++ {
		if epoch := uint64(second / 100); looks.IsDue(epoch, 3_600_000, second*1000) {
			looks.Note(epoch, second*1000)
			seconds = append(seconds, second)
		}
	}
	if want := []int64{1, 2, 3, 5, 9, 17, 33, 63, 93, 100, 101, 102, 104}; !slices.Equal(seconds, want) {
		t.Errorf("looks at %v, want %v", seconds, want)
	}
}
