package idreport

import (
	"strings"
	"testing"

	"github.com/oncegate/oncegate/proxy/ids/idtable"
)

func TestConflictAdviceFitsTheRule(t *testing.T) {
	const restore = "restore --topic TOPIC --conflicts"
	for _, c := range []struct {
		rule       idtable.Rule
		has, lacks string
	}{
		{idtable.Rule{}, "remove conflict=drop", restore},
		{idtable.Rule{KeepsConflicts: true}, "with compare=; otherwise run 'oncegate conflicts --topic TOPIC'", "dead-letter="},
		{idtable.Rule{DeadLetter: "left-out"}, "with compare=; otherwise run 'oncegate " + restore, "dead-letter="},
		{idtable.Rule{DeadLetter: "left-out", Compare: "json:amount"}, restore, "with compare="},
		{idtable.Rule{DeadLetter: "left-out", RejectConflicts: true}, "remove conflict=reject", restore},
		{idtable.Rule{DeadLetter: "left-out", Observe: true}, "check kafka", restore},
	} {
		// With +content, each repeat that has a new time would be stored.
		if got := conflictAdvice(&c.rule); !strings.Contains(got, c.has) || strings.Contains(got, c.lacks) || strings.Contains(got, "+content") {
			t.Errorf("%+v: %s", c.rule, got)
		}
	}
}
