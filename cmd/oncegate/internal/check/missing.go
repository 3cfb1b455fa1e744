package check

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/oncegate/oncegate/cmd/oncegate/internal/setup"
	"github.com/oncegate/oncegate/internal/config"
	"github.com/oncegate/oncegate/internal/ids/fields"
	"github.com/oncegate/oncegate/internal/printable"
)

// This file warns of recent conflicts that are not in their topic. It sees those that are not counted as open: their letters
// are not flagged, or their rule keeps none open.

// checkMissing takes the result of checkOpen.
func (c *checker) checkMissing(ctx context.Context, isCounted map[*config.Rule]bool) {
	var all []*skipped
	isRead := make(map[string]bool)
	for n := range c.plan.Rules {
		rule := &c.plan.Rules[n]
		if !c.canCompare(rule) || isRead[rule.DeadLetter] {
			continue
		}
		isRead[rule.DeadLetter] = true
		h, err := c.readHistory(ctx, rule)
		if err != nil {
			c.noteUnread(rule, err)
		}
		for _, topic := range slices.Sorted(maps.Keys(h.topics)) {
			if s := h.topics[topic]; s != nil {
				all = append(all, s)
			}
		}
	}
	early, cancel := c.timeForLetters(ctx) // old letters must not use up the time of recent ones
	defer cancel()
	for _, s := range all {
		if s.byOtherID > 0 {
			c.checkOtherIDs(early, s)
		}
	}
	ctx, cancel = c.timeForLetters(ctx)
	defer cancel()
	for _, s := range all {
		if s.flagged+s.unflagged > 0 {
			c.checkRecent(ctx, s, isCounted[s.rule])
		}
	}
}

// withinLimits calls read with the limits of time and memory.
func (c *checker) withinLimits(ctx context.Context, read func(context.Context) error) error {
	ctx, cancel := c.timeForLetters(ctx)
	defer cancel()
	return withinMemory(ctx, read)
}

func withinMemory(ctx context.Context, read func(context.Context) error) error {
	ctx, stop := setup.WithinMemory(ctx)
	defer stop()
	return setup.WithCause(ctx, read(ctx))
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
func adviceOnUnread(rule *config.Rule) string {
	return "run the check with --strict, which has no time limit; its user needs READ on " + rule.DeadLetter
}

func (c *checker) noteUnread(rule *config.Rule, err error) {
	if slices.Contains(c.unread, rule.DeadLetter) {
		return
	}
	c.unread = append(c.unread, rule.DeadLetter)
	c.warnOfUnseen(fmt.Sprintf("the dead letters in %s could not be read, so a message may be missing: %s", rule.DeadLetter, whyUnread(err)),
		adviceOnUnread(rule))
}

func (c *checker) checkRecent(ctx context.Context, s *skipped, isCounted bool) {
	ctx, stop := setup.WithinMemory(ctx)
	defer stop()
	warn := c.warnOfMissing
	if s.rule.DropConflicts { // the user expects them
		warn = c.Note
	}
	since := s.since.UTC().Format("2006-01-02T15:04Z")
	do := c.conflictsCommand(s.rule, s.topic) + " shows them, and how to put each back or dismiss it"
	if !s.rule.DefinesConflicts() {
		do = "they may be repeats with a new time: name that with ignore= in the rule. Then " + do
	}
	hasLost, err := c.checkSampled(ctx, s)
	if err != nil {
		c.Note(fmt.Sprintf("the skipped repeats of %s were not compared with their originals: %s", s.topic, whyUnread(err)), "run the check again; its user needs READ on the topic")
	}
	a, flaggedErr, unflaggedErr := c.compareRecent(ctx, s, isCounted, hasLost)
	flaggedErr, unflaggedErr = setup.WithCause(ctx, flaggedErr), setup.WithCause(ctx, unflaggedErr)
	c.checkLost(s, a, hasLost, cmp.Or(unflaggedErr, flaggedErr))
	comparesAll := c.conflictsCommand(s.rule, s.topic) + " compares all"
	switch {
	case flaggedErr == nil || s.flagged == 0:
	case isCounted:
		c.Note(fmt.Sprintf("the recent conflicts were not compared with %s: %s", s.topic, whyUnread(flaggedErr)), comparesAll)
	default:
		warn(fmt.Sprintf("conflicts since %s that may not be in %s: %d; they were not compared with it: %s", since, s.topic, s.flagged, whyUnread(flaggedErr)), do)
	}
	if unflaggedErr != nil && s.unflagged > 0 {
		say := c.Note
		if c.plan.ReadsAll && !s.rule.DropConflicts {
			c.hasUncompared, say = true, c.warnOfUnseen
		}
		say(fmt.Sprintf("the recent dead letters were not compared with %s: %s", s.topic, whyUnread(unflaggedErr)), comparesAll)
	}
	if len(a.missing) > 0 {
		warn(fmt.Sprintf("conflicts since %s that are not in %s: %d, at %s in %s", since, s.topic, len(a.missing), fields.Some(a.missing), s.rule.DeadLetter), do)
	}
	if len(a.uncompared) > 0 {
		warn(fmt.Sprintf("conflicts since %s that are not in %s, and have no original there: %d, at %s in %s", since, s.topic, len(a.uncompared), fields.Some(a.uncompared), s.rule.DeadLetter), do)
	}
}

// checkLost warns of the letters whose originals Kafka has lost. hasLost says that a sample shows some. err is that of the
// comparison.
func (c *checker) checkLost(s *skipped, a absent, hasLost bool, err error) {
	count, since := fmt.Sprint(a.lost), a.lostSince
	if err != nil && hasLost {
		count, since = "not counted, since "+whyUnread(err), s.since
	} else if a.lost == 0 {
		return
	}
	c.warnOfMissing(fmt.Sprintf("skipped messages that %s lacks, since its log has gone back or it was created again: %s", s.topic, count),
		"docs/skipped.md#a-log-that-went-back has the way back. It begins with "+c.plan.Commands.Missing(s.rule, s.topic, since.UTC().Format(time.RFC3339)).Quoted())
}

func whyUnread(err error) string {
	if errors.Is(err, context.DeadlineExceeded) {
		return fmt.Sprintf("%v were not enough", maxCheckTime)
	}
	return printable.Text(err.Error())
}
