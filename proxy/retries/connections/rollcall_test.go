package connections

import "testing"

// A roll call ends once each other connection of the client to that broker has answered or ended.
func TestRollCall(t *testing.T) {
	var table Table
	busy, ending, caller := table.Joins("a", 1), table.Joins("a", 1), table.Joins("a", 1)
	table.Joins("a", 2)
	table.Joins("b", 1)
	expect := func(when string, want bool) {
		t.Helper()
		if got := caller.HaveAllAnswered(); got != want {
			t.Errorf("%s: all have answered: %t", when, got)
		}
	}
	ending.Answer()
	caller.CallOthers()
	expect("an earlier request", false)
	caller.Answer()
	busy.Answer()
	busy.Answer()
	newer := table.Joins("a", 1)
	newer.Answer()
	table.Leaves(newer)
	expect("one is silent", false)
	table.Leaves(ending)
	expect("it has ended", true)
	caller.CallOthers()
	expect("the next roll call", false)
}
