package counts

import (
	"testing"
	"time"
)

func TestLeaving(t *testing.T) {
	to, zero := Target{Client: "pay", Topic: "payments"}, time.Now()
	at := func(second int) time.Time { return zero.Add(time.Duration(second) * time.Second) }
	leave := func(second, waited int) func(*Failures) {
		return func(all *Failures) {
			all.Sweep(at(second), time.Hour)
			all.Leave(to, Failure{Last: at(second), Attempt: time.Duration(waited) * time.Second})
		}
	}
	sweep := func(second int) func(*Failures) { return func(all *Failures) { all.Sweep(at(second), time.Hour) } }
	deliver := func(all *Failures) { all.Deliver(to) }
	stored := func(all *Failures) { all.Succeed(to) }
	outage := func(all *Failures) { all.Fail(to, Failure{Last: at(0), Attempt: time.Minute}) }
	type steps = []func(*Failures)
	for name, c := range map[string]struct {
		steps steps
		fails bool
	}{
		"for 29 seconds":                  {steps{leave(0, 1), leave(15, 1), leave(29, 1)}, false},
		"for 30 seconds":                  {steps{leave(0, 1), leave(15, 1), leave(30, 1)}, true},
		"with a long timeout":             {steps{leave(0, 30), leave(31, 30)}, true},
		"once, after a long wait":         {steps{leave(0, 120), leave(0, 60)}, false},
		"a backlog that moves":            {steps{leave(0, 30), deliver, leave(31, 30)}, false},
		"stored for nobody":               {steps{leave(0, 30), stored, leave(31, 30), stored}, true},
		"a success":                       {steps{leave(0, 30), leave(31, 30), deliver}, false},
		"between two attempts":            {steps{leave(0, 30), leave(31, 30), sweep(70)}, true},
		"it has gone":                     {steps{leave(0, 1), leave(15, 1), leave(30, 1), sweep(48)}, false},
		"two connections of a later run":  {steps{leave(0, 1), leave(100, 1), leave(101, 2)}, false},
		"once after an outage":            {steps{outage, stored, leave(100, 1)}, false},
		"twice after an outage":           {steps{outage, stored, leave(100, 1), leave(110, 1)}, true},
		"twice after an outage that ends": {steps{outage, stored, deliver, leave(100, 1), leave(110, 1)}, false},
	} {
		var all Failures
		for _, step := range c.steps {
			step(&all)
		}
		if fails := !all.All()[to].Since.IsZero(); fails != c.fails {
			t.Errorf("%s: fails is %v", name, fails)
		}
		if all.Sweep(at(1000), time.Hour); all.AwaitsDelivery(to) {
			t.Errorf("%s: the client is never forgotten", name)
		}
	}
}
