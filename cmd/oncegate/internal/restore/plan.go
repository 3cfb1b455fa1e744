package restore

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/oncegate/oncegate/internal/audit"
	"github.com/oncegate/oncegate/internal/skipped/deadletter"
	"github.com/oncegate/oncegate/internal/skipped/inbox/ledger"
)

// This file judges the letters that a person has decided about.

// Obstacle says why a letter is left as it is. It is the rest of a sentence about that letter.
type Obstacle string

const (
	isThere      Obstacle = "is in the topic already"
	wasStored    Obstacle = "was stored before; only if no consumer has read it, --reopen takes that back"
	wasDismissed Obstacle = "is dismissed; --reopen takes that back"
	notDismissed Obstacle = "is not dismissed"
	isOutdated   Obstacle = "can't be put back, since its record key may have a later value"
	isMisplaced  Obstacle = "can't be put back, since the topic lacks its partition"
	isUnreadable Obstacle = "can't be put back, since the rule can't compare it with the topic"
	isRepeat     Obstacle = "is a repeat of a stored message, and no conflict"
	isUnflagged  Obstacle = "has no original to compare it with, and its mark says that it is a repeat"
)

// Plan is what follows from a decision. Writer.CarryOut does it.
type Plan struct {
	Named    []*Conflict // one letter of each conflict. The decision holds for those without an Obstacle
	Restored int
	Passed   int  // letters in ranges that are no conflicts
	Closed   int  // open conflicts that the topic had already
	IsUnsure bool // a conflict stays out that was to be put back
	Unread   Unread

	outcome deadletter.Outcome
	decided []*Conflict // those of Named without an Obstacle
	found   places      // a letter of each of Closed
}

// Plan plans to put back, dismiss or reopen the conflicts in some spans, and to close the open ones that it sees in the topic.
// Without spans, it looks for all of these. It fails if a span names no conflict. It needs ForConflicts and ReadDecisions.
func (s *Survey) Plan(ctx context.Context, spans []Span, outcome deadletter.Outcome, listener Listener) (*Plan, error) {
	cp := s.newComparison(listener)
	cp.named = spans
	part, err := cp.lettersToDecide(ctx)
	if err != nil {
		return nil, err
	}
	if _, err := cp.expectLetters(ctx, part, func(l *Letter) bool { return l.IsOpen && spans == nil || isIn(spans, l.At) }); err != nil {
		return nil, err
	}
	if err := cp.readTopic(ctx); err != nil {
		return nil, err
	}
	plan, err := cp.judgeNamed(ctx, part, outcome)
	if err != nil {
		return nil, err
	}
	plan.complete()
	if listener.Show != nil {
		needsNone := func(one *Conflict) bool { return !one.Waits || one.Obstacle != "" }
		_, err = cp.show(ctx, cp.chooser, &shown{conflicts: slices.DeleteFunc(slices.Clone(plan.Named), needsNone)})
	}
	return plan, err
}

// complete sets what follows from Named and found.
func (p *Plan) complete() {
	for _, one := range p.Named {
		switch one.Obstacle {
		case "":
			p.decided = append(p.decided, one)
		case isThere, wasStored:
		default:
			p.IsUnsure = p.outcome == deadletter.Stored
		}
	}
	if p.outcome == deadletter.Stored {
		p.Restored = len(p.decided)
	}
	p.Closed = len(p.found)
}

// lettersToDecide selects the named letters, and the flagged ones, which may be open. But before a last value is put back, any
// letter may show that it is only the retry of an outdated one.
func (cp *comparison) lettersToDecide(ctx context.Context) (*audit.Topic, error) {
	if cp.keepsLastValues() && cp.named != nil {
		return cp.Letters, nil
	}
	cp.letters.selects = func(l *Letter) bool { return l.IsFlagged || isIn(cp.named, l.At) }
	if _, err := cp.letters.flagged(ctx); err != nil {
		return nil, err
	}
	return slices.Concat(cp.letters.index.of(cp.Topic.Name).flagged, cp.named).of(cp.allLetters()), nil
}

// judgeNamed judges the named letters, and finds the open conflicts that the topic has.
func (cp *comparison) judgeNamed(ctx context.Context, part *audit.Topic, outcome deadletter.Outcome) (*Plan, error) {
	c, spans := cp.chooser, cp.named
	plan := &Plan{Unread: cp.topic.unread, outcome: outcome, found: make(places)}
	before, w := c.clone(), cp.newWaiting()
	named := make(map[ledger.Key]*Conflict)
	empty := slices.Clone(spans)
	_, err := cp.letters.each(ctx, part, c, func(l *Letter, m message) error {
		w.judge(before, l, m)
		c.leaveIfOutdated(m)
		if !isIn(spans, l.At) {
			return nil
		}
		empty = slices.DeleteFunc(empty, func(s Span) bool { return s.has(l.At) })
		isSingle := slices.Contains(spans, Span{l.At, l.At.Offset})
		// What a wrong id has skipped need not be a conflict. But if it was sent again, there must be a way to keep it out.
		mayDismiss := isSingle && outcome == deadletter.Dismissed && cp.hasOtherIdentity(l)
		if why := whyNoConflict(before, l, m); why != "" && !mayDismiss {
			if isSingle {
				return fmt.Errorf("dead letter %v %s; nothing was written", l.Address, why)
			}
			plan.Passed++
			return nil
		}
		one := named[l.Standing.Key]
		if one == nil {
			one = new(Conflict)
			named[l.Standing.Key] = one
			plan.Named = append(plan.Named, one)
		} else if !one.IsSettled || l.IsSettled || outcome == deadletter.Reopened {
			return nil // a retry counts only if it has opened the conflict again
		}
		*one = *newConflict(l, m)
		one.HasOriginal = c.hasOriginal(m)
		one.Obstacle = cp.obstacleOf(c, l, m, outcome)
		if one.Obstacle == notDismissed && isSingle && l.IsSettled { // Kafka may have deleted its copy before anybody read that
			one.Obstacle = ""
		}
		if one.Obstacle == "" && outcome == deadletter.Stored {
			c.take(m)
		}
		return nil
	})
	if err == nil && len(empty) > 0 {
		at := cp.Letters.Locate(empty[0].Place)
		err = cp.noLetterAt(cmp.Or(at.Topic, cp.Letters.Name), Span{at.Place, empty[0].Last})
	}
	for _, at := range w.found {
		plan.found[at] = true
	}
	return plan, err
}

// whyNoConflict returns nothing for a letter that is flagged, decided, or differs from its original.
func whyNoConflict(c *chooser, l *Letter, m message) Obstacle {
	switch {
	case l.IsFlagged, l.Waits, m.decided != "":
		return ""
	case c.has(m):
		return isRepeat
	}
	return isUnflagged
}

// obstacleOf returns what speaks against a decision about a conflict, or nothing.
func (req Request) obstacleOf(c *chooser, l *Letter, m message, outcome deadletter.Outcome) Obstacle {
	switch {
	case c.has(m):
		return isThere
	case outcome == deadletter.Reopened && m.decided != ledger.Dismissed:
		return notDismissed
	case outcome == deadletter.Reopened:
		return ""
	case m.decided == ledger.Dismissed:
		return wasDismissed
	case c.isSettled(m):
		return wasStored
	case outcome == deadletter.Dismissed:
		return ""
	case !req.hasPartition(l):
		return isMisplaced
	case !m.isComparable():
		return isUnreadable
	case c.isOutdated(m):
		return isOutdated
	}
	return ""
}
