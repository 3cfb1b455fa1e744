package restore

import "context"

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
// selects, after all calls of OnStored. If one of the job's IDs has a letter, it reads the topic from its start, since an
// original or a message that was put back may be anywhere. Letters may be nil.
func (j *Job) Review(ctx context.Context, each func(*Letter, Verdict) error) error {
	c := j.newChooser()
	first, last := make(map[int32]int64), make(map[int32]int64) // the offsets of the letters, by partition
	if j.Letters != nil {
		_, err := j.eachLetter(ctx, c, func(l *Letter, m message) error {
			c.expect(m)
			if _, isKnown := first[l.At.Partition]; !isKnown {
				first[l.At.Partition] = l.At.Offset
			}
			last[l.At.Partition] = l.At.Offset
			return nil
		})
		if err != nil {
			return err
		}
	}
	if len(first) == 0 {
		return j.readTopic(ctx, c)
	}
	if j.IDs != nil {
		for i, r := range j.Topic.Ranges {
			j.Topic.Ranges[i].Start = r.LogStart
		}
	}
	if err := j.readTopic(ctx, c); err != nil {
		return err
	}

	// The letters were not kept, to save memory. Only the offsets around them are read again.
	whole := j.Letters.Ranges
	defer func() { j.Letters.Ranges = whole }()
	j.Letters.Ranges = nil
	for _, r := range whole {
		if start, hasLetters := first[r.Partition]; hasLetters {
			r.Start, r.End = start, last[r.Partition]+1
			j.Letters.Ranges = append(j.Letters.Ranges, r)
		}
	}
	before, w := c.clone(), newWaiting()
	_, err := j.eachLetter(ctx, c, func(l *Letter, m message) error {
		l.Original = j.deletionOf(c, l, m)
		w.note(j, before, l, m)
		m.decided = "" // a verdict tells only what the topic has
		switch {
		case before.isStored[m.id]:
			return each(l, Stored)
		case !j.hasPartition(l):
			return each(l, Unknown)
		}
		return each(l, j.verdictOf(l, c.choose(m)))
	})
	if err != nil {
		return err
	}
	return j.show(ctx, before, w)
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
