package hold

import "testing"

const limit = 25

func TestAfterFailure(t *testing.T) {
	down := func(ago int64) Outage { return Outage{State: Down, BeganAgo: ago, Detection: 2} }
	back := Outage{State: Back, BeganAgo: 40, Detection: 2}
	for _, c := range []struct {
		name string
		Batch
		Outage
		want Verdict
	}{
		{"a new outage", Batch{Age: 2, Failures: 1}, down(2), Wait},
		{"its last moment", Batch{Age: 24, Failures: 1}, down(24), Wait},
		{"a new batch in a long outage", Batch{Failures: 1}, down(limit), Fail},
		{"an old batch in a new outage", Batch{Age: limit, Failures: 1}, down(1), Fail},
		{"the store is back after a long outage", Batch{Age: 1, Failures: 1}, back, TryAgain},
		{"it flaps", Batch{Age: 22, Failures: 2}, back, TryAgain},
		{"it flaps, and another attempt could outlast the limit", Batch{Age: 23, Failures: 2}, back, Fail},
		{"a full store", Batch{Failures: 1}, Outage{State: Full}, Fail},
		{"the client has left", Batch{Failures: 1, HasLeft: true}, down(1), Fail},
		{"it has left, and the store is back", Batch{Failures: 1, HasLeft: true}, back, Fail},
		{"a shutdown", Batch{Failures: 1, IsShuttingDown: true}, down(1), Fail},
	} {
		c.Limit = limit
		if got := AfterFailure(c.Batch, c.Outage); got != c.want {
			t.Errorf("%s: %d, not %d", c.name, got, c.want)
		}
	}
}

func TestEndsFillingWait(t *testing.T) {
	back := func(ago int64) Outage { return Outage{State: Back, EndedAgo: ago} }
	for _, c := range []struct {
		name string
		Batch
		Outage
		want bool
	}{
		{"it has time left", Batch{Age: 24}, back(4), false},
		{"the outage and the reading have used it up", Batch{Age: limit}, back(5), true},
		{"its client has left", Batch{Age: 10, HasLeft: true}, back(5), true},
		{"a shutdown", Batch{Age: 10, IsShuttingDown: true}, back(5), true},
		{"it came after the outage", Batch{Age: limit, HasLeft: true}, back(30), false},
		{"there was none", Batch{Age: limit, HasLeft: true}, Outage{}, false},
	} {
		c.Limit = limit
		if got := EndsFillingWait(c.Batch, c.Outage, false); got != c.want {
			t.Errorf("%s: %t", c.name, got)
		}
		if got := EndsFillingWait(c.Batch, c.Outage, true); got != (c.name != "it has time left") {
			t.Errorf("%s, and ids are lost: %t", c.name, got)
		}
	}
}

func TestEndsConnection(t *testing.T) {
	for _, c := range []struct {
		name string
		Batch
		State
		want bool
	}{
		{"it has waited", Batch{Age: minBacklog}, Down, true},
		{"it has waited for lost ids", Batch{Age: minBacklog}, Back, true},
		{"it fails at once", Batch{}, Down, false},
		{"it is idempotent", Batch{Age: minBacklog, IsIdempotent: true}, Down, false},
		{"the store is full", Batch{Age: minBacklog}, Full, false},
	} {
		if got := EndsConnection(c.Batch, Outage{State: c.State}); got != c.want {
			t.Errorf("%s: %t", c.name, got)
		}
	}
}
