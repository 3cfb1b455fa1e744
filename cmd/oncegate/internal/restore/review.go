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
	Missing                    // a conflict that Run would put back
	Again                      // it equals an earlier letter that is Missing
	Outdated                   // a conflict that stays out, since its record key may have a later value
	Expired                    // its original is below the start of the log
	Untraceable                // a conflict that may have been put back, and deleted since
	Lost                       // Kafka has lost its original
	Unknown                    // it can't be compared or put back for another reason
)

// Review judges the letters as Run does with OnlyConflicts, and writes nothing. It calls each for the letters that the job
// selects, after all calls of OnStored. Letters may be nil.
func (j *Job) Review(ctx context.Context, each func(*Letter, Verdict) error) error {
	return j.review(ctx, j.Letters, each)
}

// ReviewSome is Review for some letters. It takes them in portions, so that its memory does not grow with their number.
func (j *Job) ReviewSome(ctx context.Context, letters []audit.Place, each func(*Letter, Verdict) error) error {
	for portion := range slices.Chunk(slices.SortedFunc(slices.Values(letters), audit.Place.Compare), 2*maxExpected) {
		j.selects = func(l *Letter) bool { return hasPlace(portion, l.At) }
		if err := j.review(ctx, stretchesOf(portion).of(j.Letters), each); err != nil {
			return err
		}
	}
	return nil
}

func (j *Job) review(ctx context.Context, part *audit.Topic, each func(*Letter, Verdict) error) error {
	c := j.newChooser()
	if part == nil {
		return j.readTopic(ctx, c)
	}
	got, err := j.surveyLetters(ctx, part, c, func(*Letter) bool { return true })
	if err != nil {
		return err
	}
	if err := j.readTopic(ctx, c); err != nil {
		return err
	}
	// The letters were not kept, to save memory. Only the offsets around them are read again.
	before, w := c.clone(), j.newWaiting()
	_, err = j.eachLetter(ctx, got.letters.of(j.allLetters), c, func(l *Letter, m message) error {
		l.Original = j.deletionOf(c, l, m)
		w.note(j, before, l, m)
		m.decided = "" // a verdict tells only what the topic has
		switch {
		case before.has(m):
			return each(l, Stored)
		case !j.hasPartition(l):
			return each(l, Unknown)
		}
		return each(l, j.verdictOf(l, c.choose(m)))
	})
	if err != nil {
		return err
	}
	_, err = j.show(ctx, before, w.shown)
	return err
}

// verdictOf returns the verdict on a letter that equals no message of the topic.
func (j *Job) verdictOf(l *Letter, chosen choice) Verdict {
	switch {
	case chosen == restored:
		return Missing
	case chosen == known, chosen == overtaken:
		return Again
	case chosen == outdated:
		return Outdated
	case l.IsLost:
		return Lost
	case chosen == untraceable:
		return Untraceable
	case j.isExpired(l):
		return Expired
	}
	return Unknown
}
