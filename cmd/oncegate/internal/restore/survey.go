package restore

import (
	"cmp"
	"context"
	"slices"

	"github.com/oncegate/oncegate/internal/audit"
	"github.com/oncegate/oncegate/internal/audit/idtext"
)

// Survey compares the dead letters of a request with their topic. It only reads. Count, Plan and Review each make one comparison.
type Survey struct {
	req     Request
	letters *letterTopic
}

// NewSurvey returns a survey. The index is that of the request's Letters. It may be nil, and so may progress.
func NewSurvey(req Request, index *Index, progress Progress) *Survey {
	return &Survey{req, &letterTopic{index: cmp.Or(index, NewIndex()), progress: progress}}
}

// With returns a survey for another request about the same letters. The two share the index and the decisions.
func (s *Survey) With(req Request) *Survey { return &Survey{req, s.letters} }

// Request returns what the survey is about.
func (s *Survey) Request() Request { return s.req }

// ReadDecisions makes the survey obey the decisions that are in the dead-letter topic now.
func (s *Survey) ReadDecisions(ctx context.Context) error { return s.letters.readDecisions(ctx, s.req) }

// Sources returns the topics that have flagged letters or decisions in the request's Letters, sorted.
func (s *Survey) Sources(ctx context.Context) (topics []string, err error) {
	_, err = s.letters.flaggedIn(ctx, s.req, s.req.Letters)
	for topic, one := range s.letters.index.topics {
		if one.flagged != nil {
			topics = append(topics, topic)
		}
	}
	slices.Sort(topics)
	return topics, err
}

// Open returns how many conflicts of the topic were open when the decisions were last read.
func (s *Survey) Open() int {
	if s.letters.box == nil {
		return 0
	}
	return s.letters.box.Tally().Open
}

// Listener is told what a comparison finds. Each function may be nil.
type Listener struct {
	// OnRepeats is called before any letter is chosen, if By would put back letters that the rule takes for equal to another
	// message.
	OnRepeats func(count int)
	// OnChosen is called for each letter that is to be put back.
	OnChosen func(*Letter) error
	// OnTooOld is called for each letter that may be missing, but is too old to tell.
	OnTooOld func(*Letter) error
	// OnStored is called for each message that is read from the topic, also if it is not committed. If it is set, at least the
	// ranges of Topic are read. Otherwise only what the letters need is read.
	OnStored func(*audit.Entry, idtext.Match) error
	// BeforeShow is called before the first call of Show.
	BeforeShow func(Overview)
	// Show is called at the end for each conflict that waits for a decision. It needs OnlyConflicts.
	Show func(*Conflict) error
}

// Progress is called before each pass over a part of a topic. It returns a function that gets each batch.
type Progress func(*audit.Topic) func(*audit.Batch)

// eachBatch reads a part of one of the two topics, and shows the progress.
func (begin Progress) eachBatch(ctx context.Context, part *audit.Topic, f func(*audit.Batch) error) error {
	progress := func(*audit.Batch) {}
	if begin != nil {
		progress = begin(part)
	}
	for b, err := range part.Batches(ctx) {
		if err != nil {
			return err
		}
		progress(b)
		if err := f(b); err != nil {
			return err
		}
	}
	return ctx.Err()
}
