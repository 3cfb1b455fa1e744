package restore

import (
	"context"
	"errors"

	"github.com/oncegate/oncegate/internal/audit"
	"github.com/oncegate/oncegate/internal/skipped/deadletter"
)

// This file prepares the chooser: it tells it which letters matter, and then what the topic has.

// maxExpected is how many letters the chooser takes directly, since one reading of the topic then serves all. Further unmarked
// ones go through a Sieve first.
const maxExpected = 20_000

// ErrNoIDs means that the identity fits none of the letters. Nothing is put back then.
var ErrNoIDs = errors.New("none of the dead letters has such an id")

// surveyed is the result of surveyLetters.
type surveyed struct {
	letters stretches // those that matter
	count   int
	withID  int
}

// survey tells c which of the letters' ids and record keys the topic has.
func (j *Job) survey(ctx context.Context, c *chooser) error {
	got, err := j.surveyLetters(ctx, j.Letters, c, j.hasPartition)
	switch {
	case err != nil:
		return err
	case got.count > 0 && got.withID == 0:
		return ErrNoIDs
	}
	return j.readTopic(ctx, c)
}

// surveyLetters makes c expect the letters that matter, unless they are plainly true repeats. It prepares readTopic.
func (j *Job) surveyLetters(ctx context.Context, part *audit.Topic, c *chooser, matters func(*Letter) bool) (got surveyed, err error) {
	if err := j.rememberMarked(ctx, c); err != nil {
		return got, err
	}
	sieve, guess := NewSieve(j), j.newShown()
	var firstSifted *audit.Place
	_, err = j.eachLetter(ctx, part, c, func(l *Letter, m message) error {
		if !matters(l) {
			if l.IsOpen && j.named != nil { // it is closed, too, if what is read anyway has it
				c.watch(m)
			}
			return nil
		}
		got.letters.addPlace(l.At)
		got.count++
		if m.hasID() {
			got.withID++
		}
		if !j.OnlyConflicts || l.MarkedConflict || firstSifted == nil && len(c.isStored) < maxExpected {
			j.expect(ctx, c, l, m)
			j.guessShown(guess, l, m)
			return nil
		}
		if firstSifted == nil {
			firstSifted = new(l.At)
		}
		sieve.add(l, m)
		if sieve.Waiting() < Portion {
			return nil
		}
		return sieve.Sift(ctx)
	})
	if err == nil && firstSifted != nil {
		err = j.expectLeft(ctx, c, sieve)
		j.isPlainRepeat = func(l *Letter) bool {
			wasSifted := !l.MarkedConflict && l.At.Compare(*firstSifted) >= 0 && matters(l)
			return wasSifted && !j.isExpired(l) && !hasPlace(sieve.Left, l.At)
		}
	}
	if err == nil {
		j.study, err = j.newStudy(ctx, c, guess)
	}
	return got, err
}

// expectLeft makes c expect the letters that a sieve leaves.
func (j *Job) expectLeft(ctx context.Context, c *chooser, sieve *Sieve) error {
	if err := sieve.Sift(ctx); err != nil {
		return err
	}
	_, err := j.eachLetter(ctx, stretchesOf(sieve.Left).of(j.allLetters), c, func(l *Letter, m message) error {
		if hasPlace(sieve.Left, l.At) {
			j.expect(ctx, c, l, m)
		}
		return nil
	})
	return err
}

func (j *Job) expect(ctx context.Context, c *chooser, l *Letter, m message) {
	c.expect(m)
	j.losses.Expect(ctx, l)
	j.need.add(m, c.firstSent(m))
}

// rememberMarked tells c of all marked letters and decisions, whatever their time. A selected letter may be only the last retry of
// one of them, and an earlier run may have put that one back.
func (j *Job) rememberMarked(ctx context.Context, c *chooser) error {
	marked, err := j.markedIn(ctx, j.allLetters)
	if err != nil {
		return err
	}
	return j.eachBatch(ctx, marked, func(b *audit.Batch) error {
		var letters []Letter
		for i := range b.Entries {
			e := &b.Entries[i]
			d, isDecision := deadletter.UnwrapDecision(e.Record())
			if !isDecision {
				d.Letter, _ = deadletter.Unwrap(e.Record())
			}
			if d.Topic == j.Topic.Name && (isDecision || d.MarkedConflict) {
				d.MarkedConflict = true
				letters = append(letters, Letter{Letter: d.Letter, Time: e.Timestamp})
			}
		}
		read, err := j.read(ctx, recordsOf(letters))
		for i, m := range read {
			m.isMarked, m.sent = true, letters[i].sent()
			c.remember(m)
		}
		return err
	})
}
