package peer

import "testing"

func TestProbe(t *testing.T) {
	t.Parallel()
	if err := Probe(); err != nil {
		t.Errorf("this kernel: %v", err)
	}
	if probe(func(int) int { return 0 }) == nil {
		t.Error("a kernel that always answers 0 passes")
	}
}
