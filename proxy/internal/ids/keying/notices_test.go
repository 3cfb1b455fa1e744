package keying

import (
	"strings"
	"testing"

	"github.com/oncegate/oncegate/proxy/internal/ids/keyed"
)

func TestConflictAdviceFitsTheRule(t *testing.T) {
	const restore = "restore --topic TOPIC --conflicts"
	for _, c := range []struct {
		rule       keyed.Rule
		has, lacks string
	}{
		{keyed.Rule{}, "dead-letter=", restore},
		{keyed.Rule{DeadLetter: "left-out"}, "with compare=, and then run 'oncegate " + restore, "dead-letter="},
		{keyed.Rule{DeadLetter: "left-out", Compare: "json:amount"}, restore, "with compare="},
		{keyed.Rule{DeadLetter: "left-out", RejectConflicts: true}, "remove conflict=reject", restore},
		{keyed.Rule{DeadLetter: "left-out", Observe: true}, "check kafka", restore},
	} {
		// With +content, each repeat that has a new time would be stored.
		if got := conflictAdvice(&c.rule); !strings.Contains(got, c.has) || strings.Contains(got, c.lacks) || strings.Contains(got, "+content") {
			t.Errorf("%+v: %s", c.rule, got)
		}
	}
}
