package restore

import (
	"context"

	"github.com/oncegate/oncegate/internal/audit"
	"github.com/oncegate/oncegate/internal/skipped/deadletter"
)

// Index says where a dead-letter topic has marked letters and decisions. Nearly all its other letters are true repeats, so most
// passes can leave those out. Jobs for different topics may share one.
type Index struct {
	topics map[string]*indexed
	ends   map[int32]int64 // by partition: all before this offset was added
}

// indexed is what an Index knows of one topic's letters.
type indexed struct {
	marked            stretches
	earliest          int64  // the lowest timestamp of the other letters
	identity, compare string // of the last decision; empty if there is none
}

// NewIndex returns an empty index.
func NewIndex() *Index { return &Index{make(map[string]*indexed), make(map[int32]int64)} }

func (x *Index) of(topic string) *indexed {
	if x.topics[topic] == nil {
		x.topics[topic] = &indexed{earliest: never}
	}
	return x.topics[topic]
}

// AddLetter takes each letter.
func (x *Index) AddLetter(l *deadletter.Letter, at audit.Place) {
	if one := x.of(l.Topic); l.MarkedConflict {
		one.marked.addPlace(at)
	} else {
		one.earliest = min(one.earliest, l.Timestamp)
	}
}

// AddDecision takes each decision.
func (x *Index) AddDecision(d *deadletter.Decision, at audit.Place) {
	one := x.of(d.Topic)
	one.marked.addPlace(at)
	if ruleOf(d.Identity, d.Compare) != nil {
		one.identity, one.compare = d.Identity, d.Compare
	}
}

// NoteRead records that all of a dead-letter topic was added.
func (x *Index) NoteRead(letters *audit.Topic) {
	for _, r := range letters.Ranges {
		x.ends[r.Partition] = max(x.ends[r.Partition], r.End)
	}
}

// SkipEarlyLetters makes Letters begin at Since, unless an earlier letter can matter. It must be called before anything is read.
func (j *Job) SkipEarlyLetters(ctx context.Context) (err error) {
	if !j.Since.IsZero() && !j.needsEarlyLetters() {
		j.Letters, err = j.Letters.Since(ctx, j.Since.UnixMilli())
	}
	return err
}

// needsEarlyLetters reports whether a letter before Since can matter to later ones, beyond what rememberMarked does.
func (j *Job) needsEarlyLetters() bool { return !j.OnlyConflicts || j.keepsLastValues() }

// markedIn returns the parts of a whole dead-letter topic that have the marked letters and the decisions of the job's topic. It
// reads what the job's index lacks.
func (j *Job) markedIn(ctx context.Context, letters *audit.Topic) (*audit.Topic, error) {
	if j.Index == nil {
		j.Index = NewIndex()
	}
	unread := letters.FromStart()
	for i, r := range unread.Ranges {
		unread.Ranges[i].Start = min(max(r.Start, j.Index.ends[r.Partition]), r.End)
	}
	err := j.eachBatch(ctx, unread, func(b *audit.Batch) error {
		for i := range b.Entries {
			record, at := b.Entries[i].Record(), b.Entries[i].Place()
			if d, ok := deadletter.UnwrapDecision(record); ok {
				j.Index.AddDecision(&d, at)
				continue
			}
			l, ok := deadletter.Unwrap(record)
			if ok {
				j.Index.AddLetter(&l, at)
			}
			switch logs := j.Letters.Ranges; {
			case int(at.Partition) >= len(logs) || at.Offset >= logs[at.Partition].Start:
			case ok && l.Topic == j.Topic.Name:
				j.beforeLetters.unselected++
			default:
				j.beforeLetters.foreign++
			}
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	j.Index.NoteRead(letters)
	return j.Index.of(j.Topic.Name).marked.of(letters), nil
}
