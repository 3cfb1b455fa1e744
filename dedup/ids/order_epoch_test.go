package ids

import "testing"

// After a refusal, Java's producer begins a new epoch. It may send a new batch before its retries.
func TestNewEpochBeginsAtZero(t *testing.T) {
	o, p := NewOrder(), Producer{ID: 7}
	for _, c := range []struct {
		epoch int16
		first int32
		want  Standing
	}{{0, 5, InOrder}, {1, 22, Early}, {1, 0, InOrder}} {
		if got := o.Check(p, c.epoch, c.first, 0); got != c.want {
			t.Errorf("epoch %d, sequence %d: got %d, want %d", c.epoch, c.first, got, c.want)
		}
	}
}
