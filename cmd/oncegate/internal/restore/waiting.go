package restore

import (
	"fmt"
	"strings"

	"github.com/oncegate/oncegate/internal/audit"
	"github.com/oncegate/oncegate/internal/audit/idtext"
	"github.com/oncegate/oncegate/internal/ids/identity"
	"github.com/oncegate/oncegate/internal/skipped/deadletter"
	"github.com/oncegate/oncegate/internal/skipped/inbox/ledger"
)

// This file gathers what a person needs to decide a conflict.

// Conflict is a conflict that a person has to decide, or has named.
type Conflict struct {
	Letter      // one of its letters
	HasOriginal bool
	Stored      *identity.Record // that original; only for Show
	StoredAt    audit.Place
	DifferIn    []string // the parts in which it differs from Stored
	Later       Evidence
	Obstacle    Obstacle // may be empty

	read     message
	isSample bool // it is only a repeat; see shown
}

// Advice returns the evidence, and the command for each decision. restore returns their start, given the topic of an address.
func (c *Conflict) Advice(restore func(letters string) string) string {
	var b strings.Builder
	if n := len(c.Standing.Decisions); n > 0 {
		last := c.Standing.Decisions[n-1]
		fmt.Fprintf(&b, "  An equal dead letter was decided before: %s at %s.\n", last.Outcome, idtext.Shown(idtext.Time(last.Time)))
	}
	b.WriteString(c.Later.String())
	command := restore(c.Address.Topic) + " --letter " + c.Address.Place.String()
	if c.Obstacle != "" {
		fmt.Fprintf(&b, "  It %s. If consumers need it, send it again with a new id. Then dismiss it:\n", c.Obstacle)
	} else {
		fmt.Fprintf(&b, "  If Kafka has never had it, under any id, put it back:\n    %s\n", command)
		b.WriteString("  If it was sent again, or you do not want it, dismiss it:\n")
	}
	fmt.Fprintf(&b, "    %s --dismiss\n", command)
	return b.String()
}

// Limits of what is kept for Show.
const (
	maxShown       = 1000 // conflicts, unless the user has named them
	maxShownBytes  = 16 << 20
	maxRepeats     = 200
	maxRepeatBytes = 4 << 20
)

// shown has the letters that Listener.Show needs.
type shown struct {
	conflicts []*Conflict
	isListed  map[ledger.Key]bool // also those beyond the limits
	repeats   []*Conflict         // the last ones. They are compared with their originals as a whole

	isLimited                  bool
	conflictBytes, repeatBytes int
}

func (cp *comparison) newShown() *shown {
	return &shown{isListed: make(map[ledger.Key]bool), isLimited: cp.IDs == nil && cp.named == nil}
}

// addConflict returns nil unless the letter is its conflict's first, and is shown.
func (s *shown) addConflict(l *Letter, m message) *Conflict {
	if s.isListed[l.Standing.Key] {
		return nil
	}
	s.isListed[l.Standing.Key] = true
	if s.isLimited && (len(s.conflicts) == maxShown || s.conflictBytes > maxShownBytes) {
		return nil
	}
	s.conflictBytes += l.Record.Bytes()
	s.conflicts = append(s.conflicts, newConflict(l, m))
	return s.conflicts[len(s.conflicts)-1]
}

func (s *shown) addRepeat(l *Letter, m message) {
	for len(s.repeats) == maxRepeats || s.repeatBytes > maxRepeatBytes {
		s.repeatBytes -= s.repeats[0].Record.Bytes()
		s.repeats[0], s.repeats = nil, s.repeats[1:]
	}
	one := newConflict(l, m)
	one.isSample = true
	s.repeatBytes += l.Record.Bytes()
	s.repeats = append(s.repeats, one)
}

// waiting collects the conflicts that need a decision, or are only to be closed.
type waiting struct {
	*shown
	found map[ledger.Key]audit.Place // the open ones that the topic has
}

func newConflict(l *Letter, m message) *Conflict {
	c := &Conflict{Letter: *l, read: m}
	c.Record = *l.Record.Clone()
	return c
}

func (cp *comparison) newWaiting() *waiting {
	return &waiting{cp.newShown(), make(map[ledger.Key]audit.Place)}
}

// judge sets a letter's IsSettled and Waits. c must have seen the topic, and chosen nothing.
func (w *waiting) judge(c *chooser, l *Letter, m message) {
	l.IsSettled = c.isSettled(m)
	l.Waits = !c.has(m) && !l.IsSettled && (l.IsOpen || m.isComparable() && c.hasOriginal(m))
	if l.IsOpen && c.has(m) {
		w.found[l.Standing.Key] = l.At
	}
}

// note judges a letter, and keeps it if Show needs it.
func (w *waiting) note(cp *comparison, c *chooser, l *Letter, m message) {
	w.judge(c, l, m)
	c.leaveIfOutdated(m)
	switch {
	case cp.Show == nil, m.isPlain:
	case l.Waits:
		if one := w.addConflict(l, m); one != nil {
			one.HasOriginal = c.hasOriginal(m)
			one.Obstacle = cp.obstacleOf(c, l, m, deadletter.Stored)
		}
	case c.has(m) && !l.IsFlagged && m.decided == "":
		w.addRepeat(l, m)
	}
}
