package keys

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

func TestResumes(t *testing.T) {
	const missing, early = 5, 8
	for _, c := range []struct {
		name    string
		between int32 // what arrives between the two Early batches, and fails before its Check
		want    bool
	}{
		{"the client has only later batches", early + 1, true},
		{"the client still has the missing batch", missing, false},
	} {
		o, p := NewOrder(), Producer{ID: 7}
		o.Check(p, 0, missing, 1)
		if o.Resumes(p, 0, early, 1) {
			t.Errorf("%s: the first Early batch resumes", c.name)
		}
		o.Arrived(p, 0, c.between)
		if got := o.Resumes(p, 0, early, 1); got != c.want {
			t.Errorf("%s: the second Early batch resumes: %v", c.name, got)
		}
	}
}
