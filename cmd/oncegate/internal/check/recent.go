package check

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/oncegate/oncegate/cmd/oncegate/internal/restore"
	"github.com/oncegate/oncegate/internal/audit"
	"github.com/oncegate/oncegate/internal/config"
)

// This file compares the recent dead letters with their topic. The proxy flags nearly each conflict, but not one whose original
// it could not read, and it warns of that only while it runs. So a strict check compares all unflagged letters. Any other does
// so only for a small topic, since that would slow down each check of a healthy setup.

// minRecent is how long a conflict counts as recent, unless its rule's window is longer. The warning has to end, since a
// user may decide to leave a conflict out.
const minRecent = 24 * time.Hour

func recentSince(rule *config.Rule, now time.Time) time.Time {
	return now.Add(-max(minRecent, rule.IDWindow()))
}

// recent describes the recent dead letters of one topic.
type recent struct {
	since              time.Time
	need               restore.Need
	flagged, unflagged int
	flaggedAt          []audit.Place  // of the first smallTopic
	repeats            sampledRepeats // of the unflagged ones

	survey *restore.Survey // nil until it is needed
	sieve  *restore.Sieve  // nil until there is an unflagged one
	err    error           // why the sieve lacks some
}

// addRecent counts a letter if it is recent. It reports whether it is a recent one that is not flagged.
func (r *recent) addRecent(l *restore.Letter) (isUnflagged bool) {
	if l.Time < r.since.UnixMilli() {
		return false
	}
	r.need.Add(l)
	if !l.IsFlagged {
		r.unflagged++
		r.repeats.add(&l.Letter)
		return true
	}
	r.flagged++
	if r.flagged <= smallTopic {
		r.flaggedAt = append(r.flaggedAt, l.At)
	}
	return false
}

// conflictsSurvey returns the survey that compares a topic's recent letters.
func (c *checker) conflictsSurvey(ctx context.Context, s *skipped) (*restore.Survey, error) {
	if s.survey != nil {
		return s.survey, nil
	}
	req, err := c.openRequest(ctx, s)
	if err != nil {
		return nil, err
	}
	req.Since = s.since
	s.survey = restore.NewSurvey(req.Comparing(s.rule.Comparison()), s.history.index, nil)
	return s.survey, nil
}

func (c *checker) addToSieve(ctx context.Context, s *skipped, letters []restore.Letter) {
	if s.err == nil && !c.plan.ReadsAll && s.unflagged > smallTopic {
		s.err, s.sieve = errTooMany, nil
	}
	if s.err != nil {
		return
	}
	survey, err := c.conflictsSurvey(ctx, s)
	if err != nil {
		s.err = err
		return
	}
	if s.sieve == nil {
		s.sieve = survey.NewSieve()
	}
	s.err = s.sieve.Add(ctx, letters)
}

// siftIfFull empties the sieves of a strict check once they hold a portion together.
func (c *checker) siftIfFull(ctx context.Context, h *history) {
	var sieving []*skipped
	waiting := 0
	for _, s := range h.topics {
		if c.plan.ReadsAll && s != nil && s.sieve != nil && s.err == nil {
			sieving = append(sieving, s)
			waiting += s.sieve.Waiting()
		}
	}
	for i := 0; i < len(sieving) && waiting >= restore.Portion; i++ {
		sieving[i].err = sieving[i].sieve.Sift(ctx)
	}
}

// absent has the recent letters that the topic lacks.
type absent struct {
	missing, uncompared []string // the places of conflicts, with and without an original
	lost                int      // Kafka has lost their originals
	lostSince           time.Time
}

// compareRecent compares the letters that are worth it. hasLost says that Kafka has lost the original of one. The errors are
// those for the flagged letters, and for the others.
func (c *checker) compareRecent(ctx context.Context, s *skipped, isCounted, hasLost bool) (a absent, flaggedErr, unflaggedErr error) {
	survey, err := c.conflictsSurvey(ctx, s)
	if err != nil {
		return a, err, err
	}
	comparesAll := c.plan.ReadsAll || hasLost
	if !comparesAll {
		if comparesAll, err = s.isSmall(ctx, survey.Request()); err != nil {
			return a, err, err
		}
	}
	var letters []audit.Place
	switch {
	case s.unflagged == 0:
	case !comparesAll:
		c.Note(fmt.Sprintf("recent dead letters that Oncegate took for true repeats, and that were not compared with %s, since that takes long: %d", s.topic, s.unflagged),
			"a conflict may be among them if compare= has changed lately; --strict compares all")
		if s.flagged == 0 || isCounted {
			return a, nil, nil
		}
	case s.err != nil:
		unflaggedErr = s.err
	default:
		unflaggedErr = s.sieve.Sift(ctx)
		letters = s.sieve.Left
	}
	// Without the decisions, an unflagged conflict that was dismissed counts as missing. That ends when it is no longer recent.
	flaggedErr = s.readDecisions(ctx, survey)
	if s.flagged > smallTopic {
		flaggedErr = errTooMany
	}
	if flaggedErr == nil {
		letters = slices.Concat(letters, s.flaggedAt)
	}
	err = survey.ReviewSome(ctx, letters, func(l *restore.Letter, v restore.Verdict) error {
		a.add(l, v, isCounted)
		return nil
	})
	return a, cmp.Or(flaggedErr, err), cmp.Or(unflaggedErr, err)
}

// isSmall reports whether all recent letters can be compared at once.
func (s *skipped) isSmall(ctx context.Context, req restore.Request) (bool, error) {
	if s.flagged+s.unflagged > smallTopic {
		return false, nil
	}
	if req.Topic.Total() <= smallTopic {
		return true, nil
	}
	offsets, err := s.need.Offsets(ctx, req)
	return offsets <= smallTopic, err
}

// add takes the verdict on a letter. isCounted says that the flagged ones are among the open conflicts, unless they are decided.
func (a *absent) add(l *restore.Letter, v restore.Verdict, isCounted bool) {
	switch {
	case l.IsSettled:
	case isCounted && l.IsFlagged && l.Standing.Decision == nil && v != restore.Lost:
	case v == restore.Missing, v == restore.Outdated, v == restore.Untraceable:
		a.missing = append(a.missing, l.At.String())
	case v == restore.Lost:
		if at := time.UnixMilli(l.Time); a.lost == 0 || at.Before(a.lostSince) {
			a.lostSince = at
		}
		a.lost++
	case l.IsFlagged && (v == restore.Expired || v == restore.Unknown):
		a.uncompared = append(a.uncompared, l.At.String())
	}
}
