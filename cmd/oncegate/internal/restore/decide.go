package restore

import (
	"context"
	"fmt"
	"slices"

	"github.com/oncegate/oncegate/internal/audit"
	"github.com/oncegate/oncegate/internal/skipped/deadletter"
	"github.com/oncegate/oncegate/internal/skipped/inbox/ledger"
)

// This file carries out a person's decision about some letters.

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
	isUnmarked   Obstacle = "has no original to compare it with, and its mark says that it is a repeat"
)

// Decided is the result of Decide.
type Decided struct {
	Named    []*Conflict // one letter of each conflict. The decision holds for those without an Obstacle
	Restored int
	Passed   int  // letters in ranges that are no conflicts
	Closed   int  // open conflicts that the topic had already
	IsUnsure bool // a conflict stays out that was to be put back
}

// Decide puts back, dismisses or reopens the conflicts in some spans, and closes the open ones that it sees in the topic. Without
// spans, it looks for all of these. The job needs OnlyConflicts, Inbox and ReadDecisions.
// If a span names no conflict, nothing is written.
func (j *Job) Decide(ctx context.Context, spans []Span, outcome deadletter.Outcome) (done Decided, err error) {
	j.named = spans
	c := j.newChooser()
	part, err := j.lettersToDecide(ctx)
	if err != nil {
		return done, err
	}
	if _, err := j.surveyLetters(ctx, part, c, func(l *Letter) bool { return l.IsOpen && spans == nil || isIn(spans, l.At) }); err != nil {
		return done, err
	}
	if err := j.readTopic(ctx, c); err != nil {
		return done, err
	}
	done, found, err := j.plan(ctx, part, c, outcome)
	if err != nil {
		return Decided{}, err
	}
	if j.Show != nil {
		needsNone := func(one *Conflict) bool { return !one.Waits || one.Obstacle != "" }
		if _, err := j.show(ctx, c, &shown{conflicts: slices.DeleteFunc(slices.Clone(done.Named), needsNone)}); err != nil {
			return done, err
		}
	}
	decided := make(places)
	var messages []deadletter.Message
	for _, one := range done.Named {
		switch one.Obstacle {
		case "":
			decided[one.At] = true
			messages = append(messages, deadletter.Message{Record: one.Record, Partition: one.Partition})
		case isThere, wasStored:
		default:
			done.IsUnsure = outcome == deadletter.Stored
		}
	}
	// The messages go first. If the run ends between the two writes, the next one finds them in the topic.
	if outcome == deadletter.Stored {
		if err := j.Send(messages); err != nil {
			return done, fmt.Errorf("writing to %s: %w", j.Topic.Name, err)
		}
		done.Restored = len(messages)
	}
	if err := j.record(ctx, decided, outcome, false); err != nil {
		return done, err
	}
	if err := j.record(ctx, found, deadletter.Stored, true); err != nil {
		return done, err
	}
	done.Closed = len(found)
	return done, nil
}

// lettersToDecide selects the named letters, and the marked ones, which may be open. But before a last value is put back, any
// letter may show that it is only the retry of an outdated one.
func (j *Job) lettersToDecide(ctx context.Context) (*audit.Topic, error) {
	if j.keepsLastValues() && j.named != nil {
		return j.Letters, nil
	}
	j.selects = func(l *Letter) bool { return l.MarkedConflict || isIn(j.named, l.At) }
	if _, err := j.markedIn(ctx, j.allLetters); err != nil {
		return nil, err
	}
	return slices.Concat(j.Index.of(j.Topic.Name).marked, j.named).of(j.allLetters), nil
}

// plan judges the named letters. found has a letter of each open conflict that the topic has.
func (j *Job) plan(ctx context.Context, part *audit.Topic, c *chooser, outcome deadletter.Outcome) (done Decided, found places, err error) {
	spans := j.named
	before, w := c.clone(), j.newWaiting()
	named := make(map[ledger.Key]*Conflict)
	empty := slices.Clone(spans)
	_, err = j.eachLetter(ctx, part, c, func(l *Letter, m message) error {
		w.judge(before, l, m)
		c.leaveIfOutdated(m)
		if !isIn(spans, l.At) {
			return nil
		}
		empty = slices.DeleteFunc(empty, func(s Span) bool { return s.has(l.At) })
		isSingle := slices.Contains(spans, Span{l.At, l.At.Offset})
		// What a wrong id has skipped need not be a conflict. But if it was sent again, there must be a way to keep it out.
		mayDismiss := isSingle && outcome == deadletter.Dismissed && j.hasOtherIdentity(l)
		if why := whyNoConflict(before, l, m); why != "" && !mayDismiss {
			if isSingle {
				return fmt.Errorf("dead letter %v %s; nothing was written", l.At, why)
			}
			done.Passed++
			return nil
		}
		one := named[l.Standing.Key]
		if one == nil {
			one = new(Conflict)
			named[l.Standing.Key] = one
			done.Named = append(done.Named, one)
		} else if !one.IsSettled || l.IsSettled || outcome == deadletter.Reopened {
			return nil // a retry counts only if it has opened the conflict again
		}
		*one = *newConflict(l, m)
		one.HasOriginal = c.hasOriginal(m)
		one.Obstacle = j.obstacleOf(c, l, m, outcome)
		if one.Obstacle == notDismissed && isSingle && l.IsSettled { // Kafka may have deleted its copy before anybody read that
			one.Obstacle = ""
		}
		if one.Obstacle == "" && outcome == deadletter.Stored {
			c.take(m)
		}
		return nil
	})
	if err == nil && len(empty) > 0 {
		err = fmt.Errorf("%s has no dead letter of %s at %v; nothing was written", j.Letters.Name, j.Topic.Name, empty[0])
	}
	found = make(places)
	for _, at := range w.found {
		found[at] = true
	}
	return done, found, err
}

// whyNoConflict returns nothing for a letter that is marked, decided, or differs from its original.
func whyNoConflict(c *chooser, l *Letter, m message) Obstacle {
	switch {
	case l.MarkedConflict, l.Waits, m.decided != "":
		return ""
	case c.has(m):
		return isRepeat
	}
	return isUnmarked
}

// obstacleOf returns what speaks against a decision about a conflict, or nothing.
func (j *Job) obstacleOf(c *chooser, l *Letter, m message, outcome deadletter.Outcome) Obstacle {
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
	case !j.hasPartition(l):
		return isMisplaced
	case !m.isComparable():
		return isUnreadable
	case c.isOutdated(m):
		return isOutdated
	}
	return ""
}
