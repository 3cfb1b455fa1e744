package compat

import (
	"slices"
	"strings"
	"testing"

	"github.com/oncegate/oncegate/test/kit/gate"
)

// firstWithDecisions is 0.9.0, the first release that records decisions on conflicts, and shares their count.
const firstWithDecisions = "29bf9f12"

const comparing = "IDEMPOTENCY_KEYS=by-header header:id enforce compare=json:amount dead-letter=plain"

// sendConflicts sends two amounts for each id.
func sendConflicts(t *testing.T, to *gate.Gate, ids ...string) {
	for _, id := range ids {
		for _, value := range []string{`{"amount":1}`, `{"amount":2}`} {
			send(t, to.Bootstrap(), message{topic: "by-header", id: id, value: value})
		}
	}
}

// 0.8.0 skips two conflicts, and puts one back. Its tools go on working once both have a decision.
func TestReleasedToolsPassOverDecisions(t *testing.T) {
	k, was, is := newKafka(t), released(t, "db18fc32"), current(t)
	sendConflicts(t, k.gate(t, was, comparing), "a", "b")
	for _, step := range []struct {
		of         tree
		line, says string
	}{
		{was, "restore --conflicts --id a", "into by-header: 1\n"},
		{is, "restore --close-stored", "open conflicts of by-header: 1\n"},
		{is, "restore --letter 0/1 --dismiss", "open conflicts of by-header: 0\n"},
		{was, "find --id a", "a: 2 stored, 1 skipped\n"},
		{was, "find --id b", "b: 1 stored, 1 skipped, 1 missing\n"},
		{was, "restore --conflicts --id a", "into by-header: 0\n"},
		{was, "restore --all --dry-run", "into by-header: 2\n"},
	} {
		r := step.of.run(t, []string{"UPSTREAM_BROKERS=" + k.addr, comparing}, strings.Fields(step.line+" --topic by-header")...)
		if r.code != 0 || !strings.Contains(r.stdout, step.says) || k.end("by-header") != 3 {
			t.Errorf("%s: %d records, %+v", step.line, k.end("by-header"), r)
		}
	}
}

// One side of a rollout puts a conflict back, dismisses another, and counts the third. The other side agrees.
func TestRolloutKeepsDecisions(t *testing.T) {
	t.Parallel()
	for _, revision := range releases[slices.Index(releases, firstWithDecisions):] {
		was, is := released(t, revision), current(t)
		for name, pair := range map[string][2]tree{"from " + revision: {was, is}, "back to " + revision: {is, was}} {
			t.Run(name, func(t *testing.T) {
				t.Parallel()
				s, env := (&story{env: []string{comparing}, redis: true}).prepare(t)
				env = append(env, "STATE_DIR=")
				restore := func(of tree, line, says string) {
					r := of.run(t, []string{"UPSTREAM_BROKERS=" + s.kafka.addr, comparing}, strings.Fields("restore --topic by-header "+line)...)
					if r.code != 0 || !strings.Contains(r.stdout, says) {
						t.Errorf("%s: %+v", line, r)
					}
				}
				awaitOpen := func(g *gate.Gate, count string) {
					await(t, count+" conflicts are open", func() bool {
						return strings.Contains(g.Page(t, "/metrics"), `oncegate_open_conflicts{rule="by-header header:id"} `+count+"\n")
					})
				}
				first := s.kafka.gate(t, pair[0], env...)
				sendConflicts(t, first, "a", "b", "c")
				restore(pair[0], "--letter 0/0", "open conflicts of by-header: 2\n")
				restore(pair[0], "--letter 0/1 --dismiss", "open conflicts of by-header: 1\n")
				awaitOpen(first, "1")
				s.Gate = s.kafka.gate(t, pair[1], env...)
				awaitOpen(s.Gate, "1")
				restore(pair[1], "--conflicts", "open conflicts of by-header: 0\n")
				awaitOpen(first, "0")
				awaitOpen(s.Gate, "0")
				if end := s.kafka.end("by-header"); end != 5 {
					t.Errorf("%d records, want three originals and two that were put back", end)
				}
			})
		}
	}
}
