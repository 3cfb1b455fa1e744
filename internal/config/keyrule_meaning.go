package config

import (
	"cmp"
	"slices"
	"time"

	"github.com/oncegate/oncegate/internal/ids/identity"
)

// This file says what a rule means. The running Oncegate and the tools must agree on that, so none of them has a rule type of its own.

// DefaultIDWindow is the default of IDEMPOTENCY_WINDOW.
const DefaultIDWindow = 24 * time.Hour

// ID returns the parsed identity. It is nil for a header name that no record can have; see setIdentity.
func (r KeyRule) ID() *identity.Identity {
	id, _ := identity.Of(r.Identity())
	return id
}

// Compared returns the parts of compare=, or nil if record key and value are compared.
func (r KeyRule) Compared() *identity.Identity {
	parts, _ := identity.Of(r.Compare)
	return parts
}

// IDWindow returns how long the rule's ids are remembered.
func (r KeyRule) IDWindow() time.Duration { return cmp.Or(r.Window, r.DefaultWindow, DefaultIDWindow) }

// KeepsConflictsOpen reports whether the rule's conflicts wait for a decision.
func (r KeyRule) KeepsConflictsOpen() bool {
	return r.Compare != "" && r.DeadLetter != "" && !r.DropConflicts
}

// SkipsCompacted reports whether the rule is not enforced on compacted topics.
func (r KeyRule) SkipsCompacted() bool { return r.onlyKeyOrContent() && !r.OnCompacted }

// Index returns the index of the rule for a topic, or −1 if there is none.
func (all KeyRules) Index(topic string) int {
	return slices.IndexFunc(all, func(r KeyRule) bool { return r.Topics.Has(topic) })
}

// Enforces reports whether one of the rules skips records.
func (all KeyRules) Enforces() bool {
	return slices.ContainsFunc(all, func(r KeyRule) bool { return r.Enforce })
}

// DeadLetterTopics returns each topic that a rule names with dead-letter=, sorted.
func (all KeyRules) DeadLetterTopics() (names []string) {
	for _, r := range all {
		if r.DeadLetter != "" {
			names = append(names, r.DeadLetter)
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}
