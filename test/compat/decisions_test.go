package compat

import (
	"strings"
	"testing"
)

// 0.8.0 skips two conflicts, and puts one back. Its tools go on working once both have a decision.
func TestReleasedToolsPassOverDecisions(t *testing.T) {
	const rule = "IDEMPOTENCY_KEYS=by-header header:id enforce compare=json:amount dead-letter=plain"
	k, was, is := newKafka(t), released(t, "db18fc32"), current(t)
	gate := k.gate(t, was, rule)
	for _, id := range []string{"a", "b"} {
		for _, value := range []string{`{"amount":1}`, `{"amount":2}`} {
			send(t, gate.Bootstrap(), message{topic: "by-header", id: id, value: value})
		}
	}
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
		r := step.of.run(t, []string{"UPSTREAM_BROKERS=" + k.addr, rule}, strings.Fields(step.line+" --topic by-header")...)
		if r.code != 0 || !strings.Contains(r.stdout, step.says) || k.end("by-header") != 3 {
			t.Errorf("%s: %d records, %+v", step.line, k.end("by-header"), r)
		}
	}
}
