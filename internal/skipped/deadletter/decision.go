package deadletter

import (
	"fmt"
	"strconv"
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
	// Identity and Compare are the canonical texts of the rule under which it was made.
	Identity, Compare string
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
	values := [len(decisionHeaders)]string{
		fmt.Sprint(d.LetterOffset),
		d.Identity,
		d.Compare,
		strconv.FormatBool(d.IsInferred),
		string(d.Outcome),
	}
	r.Headers = appendHeaders(r.Headers, decisionHeaders[:], values[:])
	return Message{r, partition}
}

// UnwrapDecision is Unwrap for a decision. An outcome that this release does not know makes none.
func UnwrapDecision(r identity.Record) (d Decision, ok bool) {
	var added []identity.Header
	if r.Headers, added, ok = cutHeaders(r.Headers, decisionHeaders[:]); !ok {
		return d, false
	}
	offset, err := strconv.ParseInt(string(added[0].Value), 10, 64)
	d = Decision{
		LetterOffset: offset,
		Identity:     string(added[1].Value),
		Compare:      string(added[2].Value),
		IsInferred:   string(added[3].Value) == "true",
		Outcome:      Outcome(added[4].Value),
	}
	d.Letter, ok = unwrapWith(r, &copiedHeaders)
	isKnown := d.Outcome == Stored || d.Outcome == Dismissed || d.Outcome == Reopened
	return d, ok && isKnown && err == nil
}
