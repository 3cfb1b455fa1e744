package flow

import "testing"

const aim = 600_000 // in microseconds

func TestWhoMayBegin(t *testing.T) {
	l := Limit{Aim: aim}
	if !l.Enter(10*first) || l.Portion(10*first) != first || l.Enter(1) {
		t.Errorf("a long pipeline must run alone, in portions: %+v", l)
	}
	l.Leave(10 * first)
	running := 0
	for l.Enter(1) {
		running++
	}
	if running != fewPipelines {
		t.Errorf("%d short pipelines run at first", running)
	}
	for l.Answered(1, 1, aim/100); l.Enter(1); l.Answered(1, 1, aim/100) {
		running++
	}
	if running != MaxPipelines {
		t.Errorf("%d short pipelines run at once", running)
	}
}

// The store has one queue, and takes 100 µs for a command. One process has had it for itself.
func TestProcessesShareAStore(t *testing.T) {
	all := make([]Limit, 30)
	all[0].estimate = most
	for i := range all {
		all[i].Aim = aim
		all[i].Enter(most)
	}
	var took int64
	for range 50 {
		took = 0
		for i := range all {
			took += 100 * int64(all[i].Portion(most))
		}
		for i := range all {
			all[i].Answered(most, all[i].Portion(most), took)
		}
	}
	if a, b := all[0].Portion(most), all[1].Portion(most); took < aim || took > aim*5/4 || a > b*11/10 {
		t.Errorf("the queue takes %d µs, with portions of %d and %d", took, a, b)
	}
}

func TestADistantStoreIsNotThrottled(t *testing.T) {
	l := Limit{Aim: aim}
	l.Enter(most)
	for range 5 {
		l.Answered(most, l.Portion(most), aim/2)
		l.Answered(most, 1, aim/2)
	}
	if l.Portion(most) != most {
		t.Errorf("the portion is %d", l.Portion(most))
	}
	if l.Failed(); l.Portion(most) != first {
		t.Errorf("after an outage, the portion is %d", l.Portion(most))
	}
}
