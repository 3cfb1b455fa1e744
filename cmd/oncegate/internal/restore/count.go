package restore

import (
	"context"
	"errors"
)

// ErrNoIDs means that the identity fits none of the letters. Nothing is put back then.
var ErrNoIDs = errors.New("none of the dead letters has such an id")

// Count tells what Writer.PutBack would do.
func (s *Survey) Count(ctx context.Context, listener Listener) (Result, error) {
	cp := s.newComparison(listener)
	if err := cp.prepareChoices(ctx); err != nil {
		return Result{}, err
	}
	before, w := cp.chooser.clone(), cp.newWaiting()
	result := Result{Unread: cp.topic.unread, putBack: make(places)}
	hasLetter := make(map[string]bool)
	others, err := cp.letters.each(ctx, cp.Letters, cp.chooser, func(l *Letter, m message) error {
		hasLetter[l.ID.Typed] = true
		if cp.OnlyConflicts {
			w.note(cp, before, l, m)
		}
		return cp.choose(&result, l, m)
	})
	if err != nil {
		return Result{}, err
	}
	result.Foreign = others.foreign + s.letters.before.foreign
	result.Unselected = others.unselected + s.letters.before.unselected
	result.addLacking(s.req, hasLetter)
	switch {
	case result.letters()+result.Unselected == 0:
		err = cp.explainNoLetters(ctx, result.Foreign)
	case cp.OnlyConflicts && result.letters() > 0:
		result.Unseen, err = cp.letters.digests.unseenParts()
	}
	if err != nil {
		return result, err
	}
	result.Apart, err = cp.show(ctx, before, w.shown)
	result.Shown, result.Unshown, result.Closable = len(w.conflicts), len(w.isListed)-len(w.conflicts), len(w.found)
	return result, err
}

// prepareChoices tells the chooser which of the letters' ids and record keys the topic has. Without By, nothing is compared.
func (cp *comparison) prepareChoices(ctx context.Context) error {
	if cp.By == nil {
		return nil
	}
	got, err := cp.expectLetters(ctx, cp.Letters, cp.hasPartition)
	switch {
	case err != nil:
		return err
	case got.count > 0 && got.withID == 0:
		return ErrNoIDs
	}
	if err := cp.readTopic(ctx); err != nil || cp.OnlyConflicts || cp.OnRepeats == nil {
		return err
	}
	return cp.warnOfRepeats(ctx, cp.chooser.clone())
}

// warnOfRepeats calls OnRepeats if c would put back repeats.
func (cp *comparison) warnOfRepeats(ctx context.Context, c *chooser) error {
	count := 0
	_, err := cp.letters.each(ctx, cp.Letters, c, func(l *Letter, m message) error {
		isRepeat := !l.IsFlagged // without the rule or the original, only the letter knows
		if m.isComparable() {
			isRepeat = c.hasCompared[m.compared] || isRepeat && cp.isExpired(l)
		}
		if cp.hasPartition(l) && c.choose(m) == Missing && isRepeat && !l.IsLost {
			count++
		}
		return nil
	})
	if err == nil && count > 0 {
		cp.OnRepeats(count)
	}
	return err
}

// choose decides about the next letter, and counts it.
func (cp *comparison) choose(r *Result, l *Letter, m message) error {
	if !cp.hasPartition(l) && !cp.chooser.isSettled(m) {
		r.Misplaced++
		return nil
	}
	switch chosen := cp.chooser.choose(m); {
	case chosen == Missing:
		r.addRestored(cp.Request, l, m)
		if cp.OnChosen != nil {
			return cp.OnChosen(l)
		}
	case l.IsLost && chosen.lacksOriginal():
		r.addLost(l)
	default:
		r.addLeftOut(cp.Request, cp.chooser, chosen, l, m)
		if cp.OnTooOld != nil && (chosen == tooOld || chosen == Untraceable) {
			return cp.OnTooOld(l)
		}
	}
	return nil
}
