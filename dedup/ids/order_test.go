package ids

import "testing"

func TestOrder(t *testing.T) {
	o, p := NewOrder(), Producer{ID: 7}
	check := func(epoch int16, first int32, want Standing) {
		t.Helper()
		if got := o.Check(p, epoch, first, 1); got != want {
			t.Errorf("epoch %d, sequence %d: %d, want %d", epoch, first, got, want)
		}
	}
	check(0, 5, InOrder) // Oncegate may have restarted
	check(0, 8, Early)   // the first one is not stored
	check(0, 5, InOrder)
	o.Stored(p, 0, 7)
	check(0, 8, InOrder)
	check(0, 5, InOrder) // a retry
	o.Stored(p, 0, 7)    // which changes nothing
	check(0, 8, InOrder)
	check(0, 9, Early)
	check(1, 0, InOrder)
	check(1, 1, Early)
	check(0, 8, OldEpoch)
	o.Stored(p, 0, 20)
	check(1, 1, Early)
	check(2, 1<<31-2, InOrder)
	o.Stored(p, 2, 1<<31-1)
	check(2, 0, InOrder)
	check(2, 1, Early)
	check(2, 1<<31-2, InOrder)
	o.Forget(p)
	check(0, 7, InOrder)
	o.Sweep(2)
	check(0, 3, InOrder)
}
