package ids_test

import (
	"strings"
	"testing"

	"github.com/oncegate/oncegate/internal/kafka/wire"
	"github.com/oncegate/oncegate/proxy/ids/idtable"
	. "github.com/oncegate/oncegate/proxy/test/proxytest"
)

var keptByAmount = idtable.Rule{Compare: "json:amount", DeadLetter: deadTopic}

// The first payment is stored, and its id is still pending. The second is a conflict, or a true repeat.
func TestARaceJustAfterTheOriginal(t *testing.T) {
	for second, flagged := range map[string]string{"a21": "2", "a12": ""} {
		withEachStore(t, func(t *testing.T, r lettersRig, other *Rig) {
			setRule(r.Rig, keptByAmount)
			setRule(other, keptByAmount)
			pay(other, t, "w11")
			Expect(t, "codes", []int16{pay(r.Rig, t, "a11"), pay(other, t, second)}, []int16{0, 0})
			Expect(t, "letters", len(r.entries(deadTopic)), 1)
			Expect(t, "marked", r.flaggedAmounts(), flagged)
			Expect(t, "conflicts", int(tallyOf(other).Conflicts), len(flagged))
			Expect(t, "a warning", warnsOfUncompared(other), false)
		})
	}
}

// The second payment reaches the broker first, in the slot of the first one. So that one is the conflict.
func TestARaceThatTheOriginalLoses(t *testing.T) {
	rejecting := idtable.Rule{Compare: amountAndTime, RejectConflicts: true, DeadLetter: deadTopic}
	for _, c := range []struct {
		first     idtable.Rule
		second    string
		code      int16
		conflicts uint64
	}{
		{keptByAmount, "a12", 0, 0},
		{keptByAmount, "a21", 0, 1},
		{rejecting, "a11", 0, 0},
		{rejecting, "a21", wire.InvalidRecord, 1},
	} {
		withEachStore(t, func(t *testing.T, r lettersRig, other *Rig) {
			setRule(r.Rig, c.first)
			underWay, goOn := holdFirstWrite(r.Broker)
			client, code := r.Dial(t), make(chan int16, 1)
			go func() { code <- payOnce(client, "a11") }()
			<-underWay
			setRule(other, keptByAmount)
			Expect(t, "the second", pay(other, t, c.second), 0)
			close(goOn)
			Expect(t, "the first", <-code, c.code)
			Expect(t, "the winner's letter is marked", strings.Contains(r.flaggedAmounts(), "2"), false)
			Expect(t, "its letter is marked", strings.Contains(r.flaggedAmounts(), "1"), c.conflicts > 0 && c.code == 0)
			Expect(t, "conflicts", tallyOf(r.Rig).Conflicts, c.conflicts)
			Expect(t, "a repeat of what is stored", pay(r.Rig, t, c.second), 0)
			Expect(t, "conflicts after that", tallyOf(r.Rig).Conflicts, c.conflicts)
			Expect(t, "a warning", warnsOfUncompared(r.Rig) || warnsOfUncompared(other), false)
			Expect(t, "log end", r.Direct(t).End(0), 1)
		})
	}
}

// The second batch overtakes the first one, with the same ids in another order. A later rule must find their originals.
func TestARaceInAnotherOrderKeepsTheOffsets(t *testing.T) {
	for _, second := range []string{"c11 a11 b11", "c21 a11 b11"} {
		withEachStore(t, func(t *testing.T, r lettersRig, other *Rig) {
			setRule(r.Rig, keptByAmount)
			setRule(other, keptByAmount)
			underWay, goOn := holdFirstWrite(r.Broker)
			client, code := r.Dial(t), make(chan int16, 1)
			go func() { code <- payOnce(client, "a11 b11 c11") }()
			<-underWay
			Expect(t, "the second", pay(other, t, second), 0)
			close(goOn)
			Expect(t, "the first", <-code, 0)
			setRule(r.Rig, idtable.Rule{Compare: amountAndTime, RejectConflicts: true})
			for _, conflict := range []string{"a31", "b31", "c31"} {
				Expect(t, conflict, payOnce(r.Dial(t), conflict), wire.InvalidRecord)
			}
			Expect(t, "true repeats", pay(r.Rig, t, second), 0)
			Expect(t, "a warning", warnsOfUncompared(r.Rig), false)
			Expect(t, "log end", r.Direct(t).End(0), 3)
		})
	}
}
