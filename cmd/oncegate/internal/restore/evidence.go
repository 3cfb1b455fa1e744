package restore

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/oncegate/oncegate/internal/audit"
	"github.com/oncegate/oncegate/internal/audit/idtext"
)

// This file has the signs that a conflict was sent again with another id. They prove nothing: two payments can be equal.

const (
	// maxTwins is how many are listed for one conflict.
	maxTwins = 3
	// clockSkew is how far one sender's clock may be behind another's, in milliseconds.
	clockSkew = 60_000
)

// Evidence has the messages whose compared parts equal those of a conflict.
type Evidence struct {
	Count      int    `json:"count"` // of the later ones
	First      []Twin `json:"first"`
	IsWhole    bool   `json:"complete"`     // all messages since the conflict were compared
	JustBefore *Twin  `json:"just_before"`  // the last one within clockSkew before it; may be nil
	Letters    []Twin `json:"dead_letters"` // other conflicts. One that was put back keeps its time, so it is no later message

	since   int64
	isBlind bool // the compared parts contain the id
}

// Twin is such a message.
type Twin struct {
	audit.Address
	ID   *string `json:"id"`
	Time *string `json:"time"`

	at       int64     // of a stored one: its timestamp, or a later one before it in its partition
	conflict [2]uint64 // of a letter: its message.compared
}

// add adds a number of later messages, of which these are the first.
func (e *Evidence) add(count int, first ...Twin) {
	e.Count += count
	e.First = append(e.First, first...)
	slices.SortStableFunc(e.First, func(a, b Twin) int { return cmp.Compare(a.at, b.at) })
	e.First = e.First[:min(len(e.First), maxTwins)]
}

func (e *Evidence) addEarlier(t *Twin) {
	if t != nil && t.at >= e.since-clockSkew && (e.JustBefore == nil || t.at >= e.JustBefore.at) {
		e.JustBefore = t
	}
}

// String returns some indented lines.
func (e *Evidence) String() string {
	var b strings.Builder
	list := func(where string, all ...Twin) {
		for _, twin := range all {
			fmt.Fprintf(&b, "    id %s, time %s, %s %v\n", idtext.Shown(twin.ID), idtext.Shown(twin.Time), where, twin.Address)
		}
	}
	if e.Count > 0 {
		fmt.Fprintf(&b, "  It may have been sent again; its sender knows. Later messages with equal compared parts: %d\n", e.Count)
		list("stored at", e.First...)
	}
	if e.JustBefore != nil {
		b.WriteString("  A message with equal compared parts has a slightly earlier time. It came later only if its sender's clock is behind:\n")
		list("stored at", *e.JustBefore)
	}
	if len(e.Letters) > 0 {
		b.WriteString("  Other conflicts have equal compared parts. If one is the same message under another id, only one of them may be stored:\n")
		list("dead letter", e.Letters...)
	}
	switch {
	case e.isBlind:
		b.WriteString("  The compared parts include the id, so a copy with a new id may not be recognised. Look for one in your consumer's records.\n")
	case !e.IsWhole:
		b.WriteString("  Some later messages may be gone, or can't be read. Look for it in your consumer's records, under any id.\n")
	case b.Len() == 0:
		b.WriteString("  No later message in the topic has equal compared parts.\n")
	}
	return b.String()
}
