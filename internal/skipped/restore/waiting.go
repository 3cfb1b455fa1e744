package restore

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/oncegate/oncegate/internal/audit"
	"github.com/oncegate/oncegate/internal/audit/idtext"
	"github.com/oncegate/oncegate/internal/ids/fields"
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
	Later       Evidence
	Obstacle    Obstacle // may be empty

	read message
}

// Advice returns the evidence, and the command for each decision. These begin with restore.
func (c *Conflict) Advice(restore string) string {
	var b strings.Builder
	if n := len(c.Standing.Decisions); n > 0 {
		last := c.Standing.Decisions[n-1]
		fmt.Fprintf(&b, "  An equal dead letter was decided before: %s at %s.\n", last.Outcome, idtext.Shown(idtext.Time(last.Time)))
	}
	b.WriteString(c.Later.String())
	command := restore + " --letter " + c.At.String()
	if c.Obstacle != "" {
		fmt.Fprintf(&b, "  It %s. If consumers need it, send it again with a new id. Then dismiss it:\n", c.Obstacle)
	} else {
		fmt.Fprintf(&b, "  If Kafka has never had it, under any id, put it back:\n    %s\n", command)
		b.WriteString("  If it was sent again, or you do not want it, dismiss it:\n")
	}
	fmt.Fprintf(&b, "    %s --dismiss\n", command)
	return b.String()
}

// maxRepeats is how many of the last repeats are compared with their originals as a whole.
const maxRepeats = 200

// waiting collects the conflicts for Job.Show.
type waiting struct {
	conflicts []*Conflict
	isListed  map[ledger.Key]bool
	found     map[ledger.Key]audit.Place // the open ones that the topic has
	repeats   []*Conflict                // only their originals are looked for
}

func newConflict(l *Letter, m message) *Conflict {
	c := &Conflict{Letter: *l, read: m}
	c.Record = *l.Record.Clone()
	return c
}

func newWaiting() *waiting {
	return &waiting{isListed: make(map[ledger.Key]bool), found: make(map[ledger.Key]audit.Place)}
}

// judge sets a letter's IsSettled and Waits. c must have seen the topic, and chosen nothing.
func (w *waiting) judge(c *chooser, l *Letter, m message) {
	l.IsSettled = c.isSettled(m)
	l.Waits = !c.isStored[m.id] && !l.IsSettled && (l.IsOpen || m.isComparable() && c.hasOriginal(m))
	if l.IsOpen && c.isStored[m.id] {
		w.found[l.Standing.Key] = l.At
	}
}

// note judges a letter, and keeps it if Show needs it.
func (w *waiting) note(j *Job, c *chooser, l *Letter, m message) {
	w.judge(c, l, m)
	c.leaveIfOutdated(m)
	switch {
	case j.Show == nil:
	case l.Waits && !w.isListed[l.Standing.Key]:
		w.isListed[l.Standing.Key] = true
		one := newConflict(l, m)
		one.HasOriginal = c.hasOriginal(m)
		one.Obstacle = j.obstacleOf(c, l, m, deadletter.Stored)
		w.conflicts = append(w.conflicts, one)
	case c.isStored[m.id] && !l.Differs && m.decided == "":
		w.repeats = append(w.repeats[max(0, len(w.repeats)+1-maxRepeats):], newConflict(l, m))
	}
}

// show reads the topic once more for originals and evidence, and passes each conflict to Show.
func (j *Job) show(ctx context.Context, c *chooser, w *waiting) error {
	if len(w.conflicts) == 0 {
		return nil
	}
	if err := j.rememberEarlier(ctx, c); err != nil {
		return err
	}
	for _, one := range w.conflicts {
		one.Later = Evidence{First: []Twin{}, since: c.firstSent(one.read)}
	}
	twins, err := j.newTwinSearch(w.conflicts)
	if err != nil {
		return err
	}
	if err := j.searchLetters(ctx, twins); err != nil {
		return err
	}
	byID := make(map[[2]uint64][]*Conflict)
	for _, one := range slices.Concat(w.conflicts, w.repeats) {
		if one.read.isComparable() && c.hasOriginal(one.read) {
			byID[one.read.ruleIDs[0]] = append(byID[one.read.ruleIDs[0]], one)
		}
	}
	again := *j
	again.OnStored = func(e *audit.Entry, _ idtext.Match) error { return twins.see(ctx, e) }
	err = again.eachStored(ctx, c, func(e *audit.Entry, m message) {
		if !m.isComparable() {
			return
		}
		for _, one := range byID[m.ruleIDs[0]] {
			if one.Stored == nil || one.read.at == m.at {
				one.Stored, one.StoredAt = new(e.Record()).Clone(), e.Place()
				one.Stored.Timestamp = e.Timestamp
			}
		}
	})
	if err != nil {
		return err
	}
	twins.finish(c.originals.oldest)
	for _, one := range w.conflicts {
		if err := j.Show(one); err != nil {
			return err
		}
	}
	return nil
}

// rememberEarlier tells c of the letters before Since. A selected conflict may be only the last retry of one of them.
func (j *Job) rememberEarlier(ctx context.Context, c *chooser) (err error) {
	if j.Since.IsZero() {
		return nil
	}
	whole := *j
	whole.OnlyMarked = true
	whole.Letters = j.allLetters
	_, err = whole.eachLetter(ctx, c, func(*Letter, message) error { return nil })
	return err
}

// searchLetters gives a search all letters since its first conflict, and the marked ones before, whatever the job selects. Any
// repeat among them can show that the log has gone back.
func (j *Job) searchLetters(ctx context.Context, twins *twinSearch) (err error) {
	whole := *j
	whole.IDs, whole.Since, whole.OnlyMarked = nil, time.Time{}, true
	whole.onUnselected = func(l *Letter) {
		const maxPlaces = 100_000 // limits the memory; an offset beyond the end of the log needs none
		if l.Time >= twins.earliest && (len(j.losses.named) < maxPlaces || j.losses.isBeyondEnd(l)) {
			j.losses.Has(ctx, l)
		}
	}
	whole.Letters = j.allLetters
	_, err = whole.eachLetter(ctx, nil, func(l *Letter, m message) error { return twins.seeLetter(ctx, l, m) })
	return err
}

// partsApart returns the parts that tell some repeats from their originals. If the rule has a wrong id, the right one is
// among them.
func (j *Job) partsApart(ctx context.Context, repeats []*Conflict) (parts []string) {
	for _, one := range repeats {
		if one.Stored == nil {
			continue
		}
		reader := identity.Reader{Registry: j.Rule.Registry, Topic: j.Topic.Name}
		original, _ := fields.OutlineOf(ctx, &reader, one.Stored) // after an error, no field is named
		repeat, _ := fields.OutlineOf(ctx, &reader, &one.Record)
		parts = append(parts, original.Apart(repeat)...)
	}
	slices.Sort(parts)
	return slices.Compact(parts)
}
