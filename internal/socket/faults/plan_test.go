package faults

import (
	"slices"
	"testing"
)

// Equal plans draw the same faults.
func TestPlanDrawsByItsSeed(t *testing.T) {
	draw := func() (drawn []Kind) {
		p := &Plan{Seed: 7, Limit: 40, Odds: map[Kind]float64{CutBefore: 0.05, LoseAck: 0.1, DelayAck: 0.2, Freeze: 0.01}}
		for range 1000 {
			drawn = append(drawn, p.draw())
		}
		return drawn
	}
	first := draw()
	if !slices.Equal(first, draw()) {
		t.Error("an equal plan drew other faults")
	}
	counts := make(map[Kind]int)
	for _, k := range first {
		counts[k]++
	}
	if counts[None] != 1000-40 {
		t.Errorf("%d faults, the limit is 40", 1000-counts[None])
	}
	if counts[LoseAck] == 0 || counts[DelayAck] <= counts[CutBefore] || counts[Mute] > 0 {
		t.Errorf("drew %v", counts)
	}
}

// Faults ordered with Next come first, and don't change the seeded draws after them.
func TestNextComesFirst(t *testing.T) {
	draws := func(commands ...Kind) (drawn []Kind) {
		p := &Plan{Seed: 3, Odds: map[Kind]float64{LoseAck: 0.5}}
		p.Next(commands...)
		for range 50 {
			drawn = append(drawn, p.draw())
		}
		p.Stop()
		if k := p.draw(); k != None {
			t.Errorf("drew %v after Stop", k)
		}
		return drawn
	}
	plain, commanded := draws(), draws(Freeze, CutAfter)
	if commanded[0] != Freeze || commanded[1] != CutAfter {
		t.Errorf("drew %v", commanded[:2])
	}
	if !slices.Equal(plain[2:], commanded[2:]) {
		t.Error("commands shifted the draws")
	}
}
