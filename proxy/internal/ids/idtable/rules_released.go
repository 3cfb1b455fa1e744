package idtable

import (
	"cmp"
	"strings"
)

// Releases up to 0.4.0 have two options at the end of Rule.Parts. Programs may still give them so. The checksum of the
// rules and the rule's id in STATE_DIR are made from that text, too.
const (
	onCompactedSuffix = " compacted=enforce"
	deadLetterSuffix  = " dead-letter="
)

// plain returns the rule with those options in their fields.
func (r Rule) plain() Rule {
	parts, topic, _ := strings.Cut(r.Parts, deadLetterSuffix)
	parts, onCompacted := strings.CutSuffix(parts, onCompactedSuffix)
	r.Parts, r.OnCompacted, r.DeadLetter = parts, r.OnCompacted || onCompacted, cmp.Or(r.DeadLetter, topic)
	return r
}

// DeadLetterOf returns a rule's dead-letter topic, in whichever way it is given, or "" if it has none.
func DeadLetterOf(r *Rule) string { return r.plain().DeadLetter }

// releasedParts returns Parts as those releases have it, in two pieces.
func (r Rule) releasedParts() (parts, deadLetter string) {
	r = r.plain()
	if r.OnCompacted {
		r.Parts += onCompactedSuffix
	}
	if r.DeadLetter != "" {
		deadLetter = deadLetterSuffix + r.DeadLetter
	}
	return r.Parts, deadLetter
}
