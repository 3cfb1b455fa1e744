package deadletter

import (
	"cmp"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/oncegate/oncegate/internal/ids/identity"
)

// Decision is what has become of a conflict. It is kept in the dead-letter topic, as a copy of its letter in the same partition.
//
// The copy has other names for the added headers, so neither an earlier release nor a user's program takes it for a new letter.
// A letter always ends with its own added headers, so no client's message can pass for a decision.
type Decision struct {
	Letter
	LetterOffset int64
	Outcome      Outcome
	// IsInferred says that the topic has a message that is equal under the rule. Otherwise, Stored means that this very letter
	// was put back.
	IsInferred bool
	// Identity and Comparison are those of the rule under which it was made.
	Identity   string
	Comparison identity.Comparison
}

// Outcome is the value of a decision's last header.
type Outcome string

// The outcomes.
const (
	Stored    Outcome = "stored"
	Dismissed Outcome = "dismissed"
	Reopened  Outcome = "reopened" // it takes the earlier decisions back
)

// copiedHeaders are the names that addedHeaders have in a decision.
var copiedHeaders = [len(addedHeaders)]string{
	"oncegate-decided-topic",
	"oncegate-decided-partition",
	"oncegate-decided-timestamp",
	"oncegate-decided-rule",
	"oncegate-decided-first-partition",
	"oncegate-decided-first-offset",
	"oncegate-decided-differs",
}

// decisionHeaders follow those.
var decisionHeaders = [...]string{
	"oncegate-decision-letter",
	"oncegate-decision-identity",
	"oncegate-decision-compare",
	"oncegate-decision-inferred",
	"oncegate-decision",
}

// Message returns the message for a partition of the dead-letter topic. It shares no memory with d.
func (d *Decision) Message(partition int32, now time.Time) Message {
	r := d.wrapWith(&copiedHeaders)
	r.Timestamp = now.UnixMilli()
	compare, inferred := d.comparisonHeaders()
	values := [len(decisionHeaders)]string{
		fmt.Sprint(d.LetterOffset),
		d.Identity,
		compare,
		inferred,
		string(d.Outcome),
	}
	r.Headers = appendHeaders(r.Headers, decisionHeaders[:], values[:])
	return Message{r, partition}
}

// A decision under the default comparison names it "content", so that earlier releases obey it. But to them, that is without the
// kind, and their restore closes a conflict that differs in nothing else. So where the kind has counted, the decision says so.
const (
	withKind = " with kind" // ends the header that says whether it is inferred
	except   = identity.Content + " except "
)

func (d *Decision) comparisonHeaders() (compare, inferred string) {
	compare, inferred = cmp.Or(d.Comparison.Compare, identity.Content), strconv.FormatBool(d.IsInferred)
	switch {
	case d.Comparison.Ignore != "":
		compare = except + d.Comparison.Ignore
	case d.Comparison.HasKind() && identity.HasKindHeader(&d.Record):
		inferred += withKind
	}
	return compare, inferred
}

// setComparison undoes comparisonHeaders.
func (d *Decision) setComparison(compare, inferred string) {
	inferred, hasKind := strings.CutSuffix(inferred, withKind)
	d.IsInferred = inferred == "true"
	switch ignored, isExcept := strings.CutPrefix(compare, except); {
	case isExcept:
		d.Comparison.Ignore = ignored
	case compare != identity.Content:
		d.Comparison.Compare = compare
	case hasKind:
	case d.IsInferred && !identity.HasKindHeader(&d.Record): // it equals a message of any kind, so the default finds the same
	default:
		d.Comparison.Compare = compare
	}
}

// UnwrapDecision is Unwrap for a decision. An outcome that this release does not know makes none.
func UnwrapDecision(r identity.Record) (d Decision, ok bool) {
	r, movedFrom := cutMove(r)
	var added []identity.Header
	if r.Headers, added, ok = cutHeaders(r.Headers, decisionHeaders[:]); !ok {
		return d, false
	}
	offset, err := strconv.ParseInt(string(added[0].Value), 10, 64)
	d = Decision{
		LetterOffset: offset,
		Identity:     string(added[1].Value),
		Outcome:      Outcome(added[4].Value),
	}
	d.Letter, ok = unwrapWith(r, &copiedHeaders)
	d.movedFrom = movedFrom
	d.setComparison(string(added[2].Value), string(added[3].Value))
	isKnown := d.Outcome == Stored || d.Outcome == Dismissed || d.Outcome == Reopened
	return d, ok && isKnown && err == nil
}
