package config

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/oncegate/oncegate/internal/ids/identity"
	"github.com/oncegate/oncegate/internal/ids/match"
)

// This file says what a rule means. The running Oncegate and the tools must agree on that, so none of them has a rule type of its own.

// DefaultIDWindow is the default of IDEMPOTENCY_WINDOW.
const DefaultIDWindow = 24 * time.Hour

// ID returns the parsed identity.
func (r Rule) ID() *identity.Identity {
	id, _ := identity.Of(r.Identity())
	return id
}

// Comparison returns what must be equal in a repeat.
func (r Rule) Comparison() identity.Comparison {
	return identity.Comparison{Compare: r.Compare, Ignore: r.Ignore}
}

// DefinesConflicts reports whether the tools may tell the rule's conflicts from its repeats. With conflict=drop alone, the user has
// said that repeats can differ, but not in what.
func (r Rule) DefinesConflicts() bool {
	return r.KeepsConflictsOpen() || r.Comparison() != identity.Comparison{}
}

// IDWindow returns how long the rule's ids are remembered.
func (r Rule) IDWindow() time.Duration { return cmp.Or(r.Window, r.DefaultWindow, DefaultIDWindow) }

// KeepsConflictsOpen reports whether the rule's conflicts wait for a decision, if a dead-letter topic has them. A rule with content
// in its id has no conflicts of its own, but nobody may have decided those of the rule before it.
func (r Rule) KeepsConflictsOpen() bool { return !r.DropConflicts }

// KeepsConflicts reports whether a conflict gets a dead letter, also without dead-letter=.
func (r Rule) KeepsConflicts() bool {
	return r.KeepsConflictsOpen() && !r.RejectConflicts && !r.hasContent()
}

// WritesOwnLetters reports whether the rule keeps conflicts in the topics that Oncegate creates itself.
func (r Rule) WritesOwnLetters() bool {
	return r.Enforce && r.KeepsConflicts() && r.DeadLetter == ""
}

// WithDefaultsFor returns the rule for those who read a topic's dead letters. It has the default of dead-letter=.
func (r Rule) WithDefaultsFor(topic string) Rule {
	if r.KeepsConflictsOpen() {
		r.DeadLetter = cmp.Or(r.DeadLetter, match.OwnLetters(topic))
	}
	return r
}

// NeedsPolicy reports whether what the rule skips depends on whether its topic is compacted.
func (r Rule) NeedsPolicy() bool { return r.Enforce && r.Precaution == "" && !r.OnCompacted }

// IsOffOnCompacted reports whether the rule is not enforced on compacted topics.
func (r Rule) IsOffOnCompacted() bool { return r.onlyKeyOrContent() && !r.OnCompacted }

// Index returns the index of the rule for a topic, or −1 if there is none.
func (all Rules) Index(topic string) int {
	return slices.IndexFunc(all, func(r Rule) bool { return r.Topics.Has(topic) })
}

// Enforces reports whether one of the rules skips records.
func (all Rules) Enforces() bool {
	return slices.ContainsFunc(all, func(r Rule) bool { return r.Enforce })
}

// DeadLetterTopics returns each topic that a rule names with dead-letter=, sorted.
func (all Rules) DeadLetterTopics() (names []string) {
	for _, r := range all {
		if r.DeadLetter != "" {
			names = append(names, r.DeadLetter)
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// OwnLetterSources returns the topics whose conflicts go to a topic of Oncegate's own, sorted. They are among the existing topics,
// or a rule has their very names.
func (all Rules) OwnLetterSources(existing []string) []string {
	names := slices.Clone(existing)
	for _, r := range all {
		names = append(names, r.Topics.Named()...)
	}
	names = slices.DeleteFunc(names, func(topic string) bool {
		n := all.Index(topic)
		return n < 0 || !all[n].WritesOwnLetters() || strings.Contains(topic, "*")
	})
	slices.Sort(names)
	return slices.Compact(names)
}
