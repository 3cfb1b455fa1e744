package restore

import (
	"context"
	"slices"

	"github.com/oncegate/oncegate/internal/audit"
)

// Verdict says what a letter is, beside the messages of its topic.
type Verdict uint8

// The verdicts.
const (
	Stored      Verdict = iota // the topic has a message that equals it under the rule
	Missing                    // a conflict that Writer.PutBack would put back
	Again                      // it equals an earlier letter that is Missing. The chooser says this of Stored letters, too
	Outdated                   // a conflict that stays out, since its record key may have a later value
	Expired                    // its original is below the start of the log
	Untraceable                // a conflict that may have been put back, and deleted since
	Lost                       // Kafka has lost its original
	Unknown                    // it can't be compared or put back for another reason

	// The chooser has these, too, since a Result counts them. A review gives one of the above instead; see forReview.

	overtaken // it is Again, and a message that was sent before it is put back
	orphaned  // only conflicts are put back, and its original is not known to be in the topic
	tooOld    // it is old, and its original is not known to be in the topic
	settled   // a decision keeps it out
	undecided // it is a conflict that waits for a decision
)

func (v Verdict) lacksOriginal() bool { return v == orphaned || v == tooOld || v == Untraceable }

// Reviewed says what a review has seen.
type Reviewed struct {
	Reach  []audit.Range // the parts of the topic that were read
	Unseen []string      // the parts of the rule's compare= that no message has
}

// Review judges the letters as Count does with OnlyConflicts. It calls each for the selected letters, after all calls of OnStored.
// The request's Letters may be nil.
func (s *Survey) Review(ctx context.Context, listener Listener, each func(*Letter, Verdict) error) (Reviewed, error) {
	cp := s.newComparison(listener)
	if err := cp.review(ctx, s.req.Letters, each); err != nil {
		return Reviewed{}, err
	}
	unseen, err := cp.letters.digests.unseenParts()
	return Reviewed{Reach: cp.topic.reach.Ranges, Unseen: unseen}, err
}

// ReviewSome is Review for some letters. It takes them in portions, so that its memory does not grow with their number.
func (s *Survey) ReviewSome(ctx context.Context, letters []audit.Place, each func(*Letter, Verdict) error) error {
	for portion := range slices.Chunk(slices.SortedFunc(slices.Values(letters), audit.Place.Compare), 2*maxExpected) {
		cp := s.newComparison(Listener{})
		cp.letters.selects = func(l *Letter) bool { return hasPlace(portion, l.At) }
		if err := cp.review(ctx, stretchesOf(portion).of(s.req.Letters), each); err != nil {
			return err
		}
	}
	return nil
}

func (cp *comparison) review(ctx context.Context, part *audit.Topic, each func(*Letter, Verdict) error) error {
	c := cp.chooser
	if part == nil {
		return cp.readTopic(ctx)
	}
	got, err := cp.expectLetters(ctx, part, func(*Letter) bool { return true })
	if err != nil {
		return err
	}
	if err := cp.readTopic(ctx); err != nil {
		return err
	}
	// The letters were not kept, to save memory. Only the offsets around them are read again.
	before, w := c.clone(), cp.newWaiting()
	_, err = cp.letters.each(ctx, got.letters.of(cp.allLetters()), c, func(l *Letter, m message) error {
		l.Original = cp.deletionOf(c, l, m)
		w.note(cp, before, l, m)
		m.decided = "" // a verdict tells only what the topic has
		switch {
		case before.has(m):
			return each(l, Stored)
		case !cp.hasPartition(l):
			return each(l, Unknown)
		}
		return each(l, cp.forReview(l, c.choose(m)))
	})
	if err != nil {
		return err
	}
	_, err = cp.show(ctx, before, w.shown)
	return err
}

// forReview takes the chooser's verdict on a letter that equals no message of the topic. If the chooser has found no way to put
// the letter back, forReview says why, as far as the fate of its original tells.
func (req Request) forReview(l *Letter, v Verdict) Verdict {
	switch {
	case v == Missing, v == Again, v == Outdated:
		return v
	case v == overtaken:
		return Again
	case l.IsLost:
		return Lost
	case v == Untraceable:
		return v
	case req.isExpired(l):
		return Expired
	}
	return Unknown
}
