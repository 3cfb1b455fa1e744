package differential

import (
	"fmt"
	"testing"

	"pgregory.net/rapid"
)

// Several batches are in flight, and brokers refuse some of them. A mistake of Oncegate here
// would make some client libraries store records twice, or stop for good.
//
// An answer through Oncegate may differ from Kafka's in only three ways:
//
//   - A success may come without its offset (−1).
//   - Oncegate may acknowledge a stored batch for which Kafka refuses the retry. Kafka does
//     that if the batch is older than the five that a broker remembers (45), or if the broker
//     can't store anything at the moment. Oncegate may say yes for the broker, but never no.
//   - Perhaps the broker doesn't know a producer yet, and the producer's first batch gets a
//     retriable error or has no answer yet. Then Oncegate holds back the batches after it, and
//     answers them with the same error, or with 7. Kafka would store them, and then refuse the
//     first batch for ever (KAFKA-15591). The batches that were held back must be accepted
//     later. The history ends there.
func TestErrors(t *testing.T) {
	t.Parallel()
	a := newArena(t)
	g := newGate(t, a.FaultyBootstrap())
	t.Run("every place", func(t *testing.T) { testEveryPlace(t, a, g) })
	if *batches < 10_000 {
		return // random histories are only for `make differential`
	}
	t.Run("random", func(t *testing.T) {
		compared, differ, histories := 0, 0, 0
		enough := *batches / 5 // moving leaders takes time
		for compared < enough && !t.Failed() {
			rapid.Check(t, func(rt *rapid.T) {
				if compared >= enough && !t.Failed() {
					return
				}
				m := newMatch(t, a, g, 2)
				fault := m.play(t, drawTurns(rt))
				histories++
				compared += m.compared
				differ += m.differ
				if fault != "" {
					rt.Fatalf("%s\n%s", fault, m.log.String())
				}
			})
		}
		t.Logf("%d histories, %d batches compared, %d answers with an allowed difference", histories, compared, differ)
	})
}

// testEveryPlace sends five batches in flight, with an error at each position in turn, and
// then sends the failed ones again. It does so for producers that the broker knows, and for
// new ones.
func testEveryPlace(t *testing.T, a *arena, g *gate) {
	type situation struct {
		name    string
		refused bool // by a hop
		turns   []turn
	}
	five := turn{what: "write", fill: window}
	var all []situation
	add := func(name string, refused bool, turns ...turn) {
		all = append(all,
			situation{"a new producer, " + name, refused, turns},
			situation{"a known producer, " + name, refused, append([]turn{{what: "write", fill: 2}}, turns...)})
	}
	stale := five
	stale.aside = true
	add("a broker that no longer leads", false, turn{what: "move"}, stale, five)
	add("too few replicas in sync", false, turn{what: "few"}, five, turn{what: "enough"}, five)
	for _, code := range append([]int16{tooLarge}, codes...) {
		for place := 0; place < window; place += 2 {
			for _, lasting := range []bool{false, true} {
				x := five
				x.refusals[place] = refusal{code, lasting}
				add(fmt.Sprintf("%v at batch %d", x.refusals[place], place+1), true, x, five, five)
			}
		}
	}
	wrong := 0
	for _, s := range all {
		m := newMatch(t, a, g, 1)
		before := a.hops.strikes(ungated)
		if fault := m.play(t, s.turns); fault != "" {
			wrong++
			t.Errorf("%s: %s\n%s", s.name, fault, m.log.String())
		} else if !s.refused { // the errors are Kafka's own
			t.Logf("%s\n%s", s.name, m.log.String())
		}
		if s.refused && a.hops.strikes(ungated) == before {
			t.Errorf("%s: nothing was refused\n%s", s.name, m.log.String())
		}
	}
	t.Logf("%d of %d situations are answered wrongly", wrong, len(all))
}
