package defaults

import (
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/oncegate/oncegate/test/clients"
	"github.com/oncegate/oncegate/test/kit/kafka"
)

// Harm is planted in every second round of a real run. The referee must convict it.
func TestPlantedHarmIsConvicted(t *testing.T) {
	onlyInFull(t)
	t.Parallel()
	kafka.RequireTools(t, clients.Librdkafka.Missing())
	l := library{Library: clients.Librdkafka, reorders: true}
	st := startStage(t, setting{libraries: []library{l}, brokers: 1, replicas: onFirstBroker})
	p := st.pairs[0]
	plant := func(name string, harm, between func(), charges ...string) {
		run(t, name, func(t *testing.T) {
			n := 0
			var faults []string
			st.try(t, situation{strike: func(*testing.T, []*pair) {
				if n++; n%2 == 0 {
					harm()
				} else {
					between()
				}
			}}, func(fault string) { faults = append(faults, fault) })
			t.Logf("the referee says: %q", faults)
			for _, charge := range charges {
				if !slices.ContainsFunc(faults, func(fault string) bool { return strings.Contains(fault, charge) }) {
					t.Errorf("no fault is about %q", charge)
				}
			}
		})
	}
	// The twin suffers a little in the rounds between, so that those are better.
	plant("disorder", func() { st.handReversed(p.through, 200) }, func() { st.handReversed(p.twin, 40) }, "out of order", "wrong last values")
	plant("a pause", func() {
		p.gate.Signal(syscall.SIGSTOP)
		defer p.gate.Signal(syscall.SIGCONT)
		// On a busy machine the twin waits too, so the pause grows with its waits of this round and the last.
		for began := time.Now(); time.Since(began) < 2*time.Second+4*p.twin.waited(st.phase-4, st.phase).longest; {
			time.Sleep(100 * time.Millisecond)
		}
	}, func() {}, "longest wait")
}

// handReversed gives a producer n messages, the last one first.
func (st *stage) handReversed(s *side, n int) {
	st.mu.Lock()
	defer st.mu.Unlock()
	var messages []*message
	for range n {
		messages = append(messages, s.next(st.phase, small))
	}
	for _, m := range slices.Backward(messages) {
		s.queue <- m
	}
}
