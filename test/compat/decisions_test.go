package compat

import (
	"strings"
	"testing"

	"github.com/oncegate/oncegate/test/kit/gate"
)

const comparing = "IDEMPOTENCY_KEYS=by-header header:id enforce compare=json:amount dead-letter=plain"

// sendConflicts sends two amounts for each id.
func sendConflicts(t *testing.T, to *gate.Gate, ids ...string) {
	for _, id := range ids {
		for _, value := range []string{`{"amount":1}`, `{"amount":2}`} {
			send(t, to.Bootstrap(), message{topic: "by-header", id: id, value: value})
		}
	}
}

// restore runs that command, and checks what it says.
func (s *stage) restore(t *testing.T, of tree, flags, says string) {
	t.Helper()
	r := of.run(t, append([]string{"UPSTREAM_BROKERS=" + s.kafka.addr, comparing}, forEver...), strings.Fields("restore --topic by-header "+flags)...)
	if r.code != 0 || !strings.Contains(r.stdout, says+"\n") {
		t.Errorf("restore %s: %+v", flags, r)
	}
}

func awaitOpen(t *testing.T, g *gate.Gate, count string) {
	await(t, count+" conflicts are open", func() bool {
		return strings.Contains(g.Page(t, "/metrics"), `oncegate_open_conflicts{rule="by-header header:id"} `+count+"\n")
	})
}

// writeConflicts is for a release that records no decisions. It skips two conflicts, and puts one back.
func writeConflicts(t *testing.T, s *stage) {
	sendConflicts(t, s.Gate, "a", "b")
	s.restore(t, s.of, "--conflicts --id a", "into by-header: 1")
	s.stop(t)
}

func checkConflicts(t *testing.T, s *stage) {
	s.restore(t, s.of, "--close-stored", "open conflicts of by-header: 1")
	s.restore(t, s.of, "--letter 0/1 --dismiss", "open conflicts of by-header: 0")
	if end := s.kafka.end("by-header"); end != 3 {
		t.Errorf("%d records, want two originals and one that was put back", end)
	}
}

// writeDecisions puts a conflict back, dismisses another, and counts the third.
func writeDecisions(t *testing.T, s *stage) {
	sendConflicts(t, s.Gate, "a", "b", "c")
	s.restore(t, s.of, "--letter 0/0", "open conflicts of by-header: 2")
	s.restore(t, s.of, "--letter 0/1 --dismiss", "open conflicts of by-header: 1")
	awaitOpen(t, s.Gate, "1")
}

func checkDecisions(t *testing.T, s *stage) {
	awaitOpen(t, s.Gate, "1")
	s.restore(t, s.of, "--conflicts", "open conflicts of by-header: 0")
	awaitOpen(t, s.Gate, "0")
	if end := s.kafka.end("by-header"); end != 5 {
		t.Errorf("%d records, want three originals and two that were put back", end)
	}
}

// Both sides of a rollout agree on the decisions, and on the count that they share.
func TestRolloutKeepsDecisions(t *testing.T) {
	rollouts(t, func(t *testing.T, from, to tree) {
		s, env := (&story{env: []string{comparing}, redis: true}).prepare(t)
		env = append(env, "STATE_DIR=")
		first := s.kafka.gate(t, from, env...)
		s.of, s.Gate = from, first
		writeDecisions(t, s)
		s.of, s.Gate = to, s.kafka.gate(t, to, env...)
		checkDecisions(t, s)
		awaitOpen(t, first, "0")
	})
}
