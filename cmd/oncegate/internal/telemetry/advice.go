package telemetry

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/oncegate/oncegate/cmd/oncegate/internal/conflicts"
	"github.com/oncegate/oncegate/internal/report/counts"
	"github.com/oncegate/oncegate/internal/report/notice"
)

// advise fits a sign about repeats to its rule's options, and to what is known of the rule's conflicts. The log
// can't, since it speaks at the first repeat.
func (s *status) advise(one *sign) {
	r := one.rule
	if r != nil && r.Rule.Observe && one.kind == notice.RuleNeedsRegistry { // its messages are stored
		one.level = notice.NotProtected
	}
	if r != nil && one.kind == notice.RepeatUncompared && s.acceptsConflicts(r.Name) {
		one.level = notice.Info
	}
	if one.cause != notice.OfRepeats || one.level == notice.WritesFail {
		return
	}
	if one.isPast {
		if one.level == notice.MayBeLost {
			one.remedy = "if they were messages of their own, look for them in the rule's dead-letter topic: with the command under the rule, " +
				"or with 'oncegate restore --topic TOPIC --conflicts --dry-run'. " + putBackAdvice + ". Without such a topic, send those again that nobody has sent again yet"
		}
		return
	}
	if r == nil || r.Conflicts == 0 || r.Rule.RejectConflicts && !r.Rule.Observe {
		return
	}
	one.Detail = ""
	found := s.conflicts.Of(counts.RuleTopic{Rule: r.Name, Topic: one.Topic})
	content, ifRepeats := "other content"+howTheyDiffer(found), "add conflict=drop to the rule, or name what must be equal with compare="
	onlyRetimed := found.OnlyRetimed()
	if r.Rule.Compare != "" { // the user has said which differences count, and a time may be one
		content, ifRepeats, onlyRetimed = "another "+r.Rule.Compare, "remove the parts that change from compare=", false
	}
	share := func(repeats uint64) string { // the counts may be from a time when the rule had another mode
		all := r.Stored + r.LeftOut + r.Repeated + r.NoID + r.Rejected
		n, noun := min(r.Conflicts, repeats), "conflicts"
		if n == 1 {
			noun = "conflict"
		}
		return fmt.Sprintf("%d %s among its %d messages: a known id but %s", n, noun, all, content)
	}
	if r.Rule.Observe {
		one.what = "with enforce, the rule " + r.Name + " would have skipped " + share(r.Repeated)
		one.remedy = "unless they are repeats, don't enforce this rule; " + findIDAdvice(one.Topic)
		if onlyRetimed {
			one.remedy = "if they are repeats with a new time, " + compareAdvice(found) + ", and change observe to enforce; if each time is an event of its own, first add that field to the identity"
		}
		return
	}
	one.what = "the rule " + r.Name + " has skipped " + share(r.LeftOut)
	switch {
	case onlyRetimed:
		one.level = notice.Info
		one.remedy = "if they are repeats with a new time, " + compareAdvice(found) + ", so that only real conflicts count; if each time is an event of its own, add that field to the identity"
	case s.acceptsConflicts(r.Name):
		one.level = notice.Info
		one.remedy = "nothing, if they are repeats, as conflict=drop in the rule says; otherwise correct the rule, and " + findIDAdvice(one.Topic)
	case r.Rule.DeadLetter != "" && r.Rule.Compare != "":
		one.remedy = fmt.Sprintf("they are kept in %s. 'oncegate restore --topic %s --conflicts --dry-run' tells which are still missing. "+
			"So does the command under the rule. "+putBackAdvice+". Give each message its own id. "+
			"If they are repeats, %s", r.Rule.DeadLetter, one.Topic, ifRepeats)
	case r.Rule.DeadLetter != "":
		one.remedy = fmt.Sprintf("they are kept in %s. Name what must be equal in a true repeat with compare=. Or, if the id is wrong, correct the rule: %s. "+
			"After the first change, 'oncegate restore --topic %s --conflicts --dry-run' tells which are still missing. After the second, use its --by instead of --conflicts. "+
			putBackAdvice, r.Rule.DeadLetter, findIDAdvice(one.Topic), one.Topic)
	default:
		one.remedy = fmt.Sprintf("if they are messages of their own, they are lost and must be sent again, unless their sender has done that with a new id. To keep further ones, add dead-letter=TOPIC now. "+
			"Or stop idempotent producers first, since they can get a fatal error, and change enforce to observe. Then correct the rule: %s. "+
			"If they are repeats, %s", findIDAdvice(one.Topic), ifRepeats)
	}
	if one.level == notice.MayBeLost { // the page does not read the topic, so it can't see that a message is back
		one.remedy += fmt.Sprintf(". This notice stays when they are back. It ends %.0f hours after the last conflict, or when the rule changes or Oncegate restarts", lossShownFor.Hours())
	}
}

// putBackAdvice follows a dry run.
const putBackAdvice = "Unless one was sent again with another id, put it back: replace --dry-run by --id and its id"

func findIDAdvice(topic string) string {
	return "'oncegate audit --topic " + topic + " --suggest' looks for a better id"
}

// compareAdvice says how a rule can stop counting repeats with a new time as conflicts.
func compareAdvice(found conflicts.Finding) string {
	return "add compare=" + cmp.Or(found.Steady, "PARTS") + " to the rule"
}

// howTheyDiffer returns a sentence to append, or "" if no conflict was compared.
func howTheyDiffer(found conflicts.Finding) string {
	switch {
	case found.Different > 0:
		return ". They differ from the stored ones in " + found.Parts()
	case found.OnlyRetimed():
		return fmt.Sprintf(". The %d that were compared differ only in %s", found.Retimed, found.Parts())
	}
	return ""
}

// acceptsConflicts reports whether a rule says conflict=drop.
func (s *status) acceptsConflicts(rule string) bool {
	accepting := s.acceptingRules.Load()
	return accepting != nil && slices.Contains(*accepting, rule)
}
