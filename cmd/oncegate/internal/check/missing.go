package check

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/oncegate/oncegate/internal/audit"
	"github.com/oncegate/oncegate/internal/config"
	"github.com/oncegate/oncegate/internal/ids/fields"
	"github.com/oncegate/oncegate/internal/printable"
	"github.com/oncegate/oncegate/internal/skipped/deadletter"
	"github.com/oncegate/oncegate/internal/skipped/restore"
)

// This file warns of recent conflicts that are not in their topic. It sees those that are not counted as open: their letters
// are not marked, or their rule keeps none open.

// minRecent is how long a conflict counts as recent, unless its rule's window is longer. The warning has to end, since a
// user may decide to leave a conflict out.
const minRecent = 24 * time.Hour

// skipped describes the recent dead letters of one topic.
type skipped struct {
	topic   string
	rule    *config.KeyRule
	letters *audit.Topic
	since   time.Time
	all     extent
	marked  extent         // those whose header says that they differ from their original
	repeats sampledRepeats // of the others

	history   *history
	isCounted bool // the marked ones are among the open conflicts, unless they are decided

	hasLost   bool // the sample shows that Kafka has lost an original
	lost      int  // the letters that the topic lacks for that reason
	lostSince time.Time
}

// extent says how far back a topic must be read for some letters.
type extent struct {
	count     int
	earliest  int64           // of their timestamps
	originals map[int32]int64 // the lowest offset that they name, by partition
}

func (e *extent) add(l *deadletter.Letter, written int64) {
	if e.count == 0 {
		e.earliest, e.originals = written, make(map[int32]int64)
	}
	e.count++
	e.earliest = min(e.earliest, written, l.Timestamp) // a message that is put back keeps its own timestamp
	if lowest, isKnown := e.originals[l.FirstPartition]; l.FirstOffset >= 0 && (!isKnown || l.FirstOffset < lowest) {
		e.originals[l.FirstPartition] = l.FirstOffset
	}
}

// openExtent opens the part of a topic that can have the originals and the copies of some letters.
func (c *checker) openExtent(ctx context.Context, name string, e extent, window time.Duration) (*audit.Topic, error) {
	t, err := c.openSince(ctx, name, time.UnixMilli(e.earliest).Add(-window))
	if err != nil {
		return nil, err
	}
	for i, r := range t.Ranges {
		if lowest, isKnown := e.originals[r.Partition]; isKnown {
			t.Ranges[i].Start = max(r.LogStart, min(r.Start, lowest))
		}
	}
	return t, nil
}

// checkMissing takes the result of checkOpen.
func (c *checker) checkMissing(ctx context.Context, isCounted map[*config.KeyRule]bool) {
	histories := make(map[int]*history)
	early, cancel := c.timeForLetters(ctx) // old letters must not use up the time of recent ones
	defer cancel()
	for n := range c.plan.Rules {
		rule := &c.plan.Rules[n]
		if rule.ID() != nil && c.hasLetters(rule) && (!rule.NeedsRegistry() || c.plan.Registry != nil) {
			histories[n] = c.checkOtherIDs(early, n)
		}
	}
	ctx, cancel = c.timeForLetters(ctx)
	defer cancel()
	for _, n := range slices.Sorted(maps.Keys(histories)) {
		rule := &c.plan.Rules[n]
		all, err := c.recentLetters(ctx, n)
		if err != nil {
			c.noteUnread(rule, err)
		}
		for _, t := range slices.Sorted(maps.Keys(all)) {
			if c.hasTopic(t) {
				all[t].history, all[t].isCounted = histories[n], isCounted[rule]
				c.checkSkipped(ctx, all[t])
			}
		}
	}
}

// timeForLetters limits a reading of dead letters. A strict check is an alarm, which a limit would keep up for as long as the
// topic is large. Each of its requests still has one.
func (c *checker) timeForLetters(ctx context.Context) (context.Context, context.CancelFunc) {
	if c.plan.ReadsAll {
		return context.WithCancel(ctx)
	}
	return context.WithTimeout(ctx, maxCheckTime)
}

// adviceOnUnread says what to do if a rule's dead letters could not be read.
func adviceOnUnread(rule *config.KeyRule) string {
	return "run the check with --strict, which has no time limit; its user needs READ on " + rule.DeadLetter
}

func (c *checker) noteUnread(rule *config.KeyRule, err error) {
	if slices.Contains(c.unread, rule.DeadLetter) {
		return
	}
	c.unread = append(c.unread, rule.DeadLetter)
	c.warnOfUnseen(fmt.Sprintf("the dead letters in %s could not be read, so a message may be missing: %s", rule.DeadLetter, whyUnread(err)),
		adviceOnUnread(rule))
}

// recentLetters returns what rule n has skipped, by topic. After an error, it returns what it has seen.
func (c *checker) recentLetters(ctx context.Context, n int) (map[string]*skipped, error) {
	rule, now := &c.plan.Rules[n], time.Now()
	since := now.Add(-max(minRecent, rule.IDWindow()))
	letters, err := audit.OpenTopic(ctx, c.client, rule.DeadLetter, audit.Selection{Since: since})
	if err != nil {
		return nil, err
	}
	all := make(map[string]*skipped)
	return all, eachLetter(ctx, letters, func(l *deadletter.Letter, written int64) {
		if written < since.UnixMilli() || c.plan.Rules.Index(l.Topic) != n {
			return
		}
		s := all[l.Topic]
		if s == nil {
			s = &skipped{topic: l.Topic, rule: rule, letters: letters, since: since}
			all[l.Topic] = s
		}
		s.all.add(l, written)
		if l.Differs {
			s.marked.add(l, written)
		} else {
			s.repeats.add(l)
		}
	})
}

func (c *checker) checkSkipped(ctx context.Context, s *skipped) {
	warn := c.warnOfMissing
	if s.rule.DropConflicts { // the user expects them
		warn = c.Note
	}
	since := s.since.UTC().Format("2006-01-02T15:04Z")
	do := c.conflictsCommand(s.rule, s.topic) + " shows them, and how to put each back or dismiss it"
	if s.rule.Compare == "" {
		do = "they may be repeats with a new time: name what must be equal with compare= in the rule. Then " + do
	}
	var err error
	if s.hasLost, err = c.checkSampled(ctx, s); err != nil {
		c.Note(fmt.Sprintf("the skipped repeats of %s were not compared with their originals: %s", s.topic, whyUnread(err)), "run the check again; its user needs READ on the topic")
	}
	missing, uncompared, err := c.compareSkipped(ctx, s)
	c.checkLost(s, err)
	if err != nil && s.marked.count > 0 && !s.isCounted {
		warn(fmt.Sprintf("conflicts since %s that may not be in %s: %d; they were not compared with it: %s", since, s.topic, s.marked.count, whyUnread(err)), do)
		return
	}
	if err != nil {
		c.Note(fmt.Sprintf("the recent dead letters were not compared with %s: %s", s.topic, whyUnread(err)), c.conflictsCommand(s.rule, s.topic)+" compares all")
	}
	if len(missing) > 0 {
		warn(fmt.Sprintf("conflicts since %s that are not in %s: %d, at %s in %s", since, s.topic, len(missing), fields.Some(missing), s.rule.DeadLetter), do)
	}
	if len(uncompared) > 0 {
		warn(fmt.Sprintf("conflicts since %s that are not in %s, and have no original there: %d, at %s in %s", since, s.topic, len(uncompared), fields.Some(uncompared), s.rule.DeadLetter), do)
	}
}

// checkLost warns of the letters whose originals Kafka has lost. err is that of compareSkipped.
func (c *checker) checkLost(s *skipped, err error) {
	count, since := fmt.Sprint(s.lost), s.lostSince
	if err != nil && s.hasLost {
		count, since = "not counted, since "+whyUnread(err), s.since
	} else if s.lost == 0 {
		return
	}
	c.warnOfMissing(fmt.Sprintf("skipped messages that %s lacks, since its log has gone back or it was created again: %s", s.topic, count),
		"docs/skipped.md#a-log-that-went-back has the way back. It begins with "+c.plan.Commands.Missing(s.rule, s.topic, since.UTC().Format(time.RFC3339)).Quoted())
}

// compareSkipped returns the places of the conflicts that the topic lacks, with and without an original.
func (c *checker) compareSkipped(ctx context.Context, s *skipped) (missing, uncompared []string, err error) {
	if s.marked.count > smallTopic || s.hasLost && s.all.count > smallTopic {
		return nil, nil, errTooMany
	}
	job := c.newJob(s.rule, s.topic)
	job.By.Compare = cmp.Or(s.rule.Compare, "content")
	job.Letters, job.Since = s.letters, s.since
	job.Rule, job.OnlyConflicts = job.By, true
	job.Topic, err = c.openExtent(ctx, s.topic, s.all, job.Window)
	if err != nil {
		return nil, nil, err
	}
	// The proxy marks nearly each conflict, but not one whose id was stored under another compare=. To look for those in a
	// large topic would slow down each check of a healthy setup.
	job.OnlyMarked = !s.hasLost && max(job.Topic.Total(), s.letters.Total()) > smallTopic
	if unmarked := s.all.count - s.marked.count; job.OnlyMarked && unmarked > 0 {
		c.Note(fmt.Sprintf("recent dead letters that Oncegate took for true repeats, and that were not compared with %s, since that takes long: %d", s.topic, unmarked),
			"if compare= has changed lately, a conflict may be among them: "+c.conflictsCommand(s.rule, s.topic)+" compares all")
		if s.marked.count == 0 || s.isCounted {
			return nil, nil, nil
		}
		job.Topic, err = c.openExtent(ctx, s.topic, s.marked, job.Window)
		if err != nil {
			return nil, nil, err
		}
	}
	if err := s.history.readDecisions(ctx, job); err != nil {
		return nil, nil, err
	}
	err = job.Review(ctx, func(l *restore.Letter, v restore.Verdict) error {
		switch {
		case l.IsSettled:
		case s.isCounted && l.Differs && l.Standing.Decision == nil && v != restore.Lost:
		case v == restore.Missing, v == restore.Outdated, v == restore.Untraceable:
			missing = append(missing, l.At.String())
		case v == restore.Lost:
			if at := time.UnixMilli(l.Time); s.lost == 0 || at.Before(s.lostSince) {
				s.lostSince = at
			}
			s.lost++
		case l.Differs && (v == restore.Expired || v == restore.Unknown):
			uncompared = append(uncompared, l.At.String())
		}
		return nil
	})
	return missing, uncompared, err
}

func whyUnread(err error) string {
	if errors.Is(err, context.DeadlineExceeded) {
		return fmt.Sprintf("%v were not enough", maxCheckTime)
	}
	return printable.Text(err.Error())
}
