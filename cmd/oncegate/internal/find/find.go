// Package find tells what happened to the messages with some ids. Package restore judges their dead letters, so a conflict
// is shown as missing only if oncegate restore would agree. The memory does not depend on the size of the topics.
package find

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/oncegate/oncegate/cmd/oncegate/internal/restore"
	"github.com/oncegate/oncegate/internal/audit"
	"github.com/oncegate/oncegate/internal/audit/idtext"
	"github.com/oncegate/oncegate/internal/ids/fields"
	"github.com/oncegate/oncegate/internal/ids/identity"
	"github.com/oncegate/oncegate/internal/kafka/records"
	"github.com/oncegate/oncegate/internal/skipped/inbox/ledger"
)

// maxListed is how many copies and how many dead letters of one id are listed. Missing conflicts have as much room again,
// so that a flood of repeats does not hide them.
const maxListed = 1000

type search struct {
	Report
	req        restore.Request
	canRestore bool // the ids are those of the topic's rule, which says what a conflict is
	commands   Commands
	compare    *identity.Identity
	typed      []string          // a pasted column is still one
	stories    map[string]*Story // by the typed id
	recent     map[*Story]int    // the committed copies from the offsets on at which the request's Since begins
	census     fields.Census
	counted    int // the messages that the census has been offered
}

// Commands return the commands that a report advises.
type Commands struct {
	// Restore returns the start of a command for the same topics, given the topic of an audit.Address.
	Restore func(letters string) string
	// Conflicts puts back the conflicts of some ids. It is called only if the request's By is the identity of its Rule.
	Conflicts func(ids []string) string
	// Lost counts the letters from a time on whose originals Kafka has lost.
	Lost func(by string, since int64) string
}

// Search looks for the request's IDs under its identity By. The request's Letters may be nil.
func Search(ctx context.Context, req restore.Request, progress restore.Progress, commands Commands) (*Report, error) {
	s, err := newSearch(req, commands)
	if err != nil {
		return nil, err
	}
	reviewed, err := s.review(ctx, progress)
	if err != nil {
		return nil, err
	}
	s.Topic.Ranges = reviewed.Reach
	s.Topic.end(req.Topic, req.Now.UnixMilli())
	if s.Letters != nil {
		s.Letters.end(req.Letters, req.Now.UnixMilli())
	}
	s.splitColumns()
	s.Found = true
	for _, story := range s.IDs {
		if story.Copies > 0 && story.Skipped+s.recent[story] == 0 { // they were read only for the sake of another id
			*story = *newStory(story.ID)
		}
		story.Found = story.Copies+story.Skipped > 0
		s.Found = s.Found && story.Found
		story.OriginalDeleted = story.original == restore.Deleted
		if !story.Found {
			story.Similar = req.IDs.Similar(story.ID)
		}
		if s.canRestore && len(story.restorable) > 0 {
			story.Restore = commands.Conflicts(story.restorable)
		}
		if story.OriginalLost {
			story.wayBack = commands.Lost(story.lostBy, story.lostAt)
		}
	}
	if s.Found {
		s.Example = nil
	}
	if !s.Found && s.WithoutID > 0 && s.WithoutID == s.Topic.Messages {
		s.Error = fmt.Sprintf("none of the %d messages of %s has %s; correct the rule or --by", s.WithoutID, s.Topic.Name, s.Identity)
	}
	if s.Compare != "" && slices.ContainsFunc(s.IDs, func(story *Story) bool { return story.Skipped > 0 }) {
		s.Unseen = reviewed.Unseen
	}
	return &s.Report, nil
}

// newSearch returns a search that compares the messages that have the same id under By.
func newSearch(req restore.Request, commands Commands) (s *search, err error) {
	s = &search{commands: commands, stories: make(map[string]*Story), recent: make(map[*Story]int)}
	s.Topic, s.Sees = newReach(req.Topic), SeesNone
	s.Identity, s.Since = req.By.Parts, idtext.Time(req.Since.UnixMilli())
	var comparison identity.Comparison
	if req.Rule != nil {
		comparison, s.canRestore = req.Rule.Comparison, req.Rule.Parts == req.By.Parts
	}
	s.Compare, s.Ignore = comparison.Compare, comparison.Ignore
	s.req = req.Comparing(comparison)
	s.typed = req.IDs.Typed
	req.IDs.Loosen()
	for _, id := range req.IDs.Typed {
		s.stories[id] = newStory(id)
	}
	s.compare, err = comparison.Parts()
	return s, err
}

// review fills the stories.
func (s *search) review(ctx context.Context, progress restore.Progress) (restore.Reviewed, error) {
	survey := restore.NewSurvey(s.req, nil, s.measuring(progress))
	if s.req.Letters != nil {
		if err := survey.ReadDecisions(ctx); err != nil {
			return restore.Reviewed{}, err
		}
	}
	listener := restore.Listener{OnStored: func(e *audit.Entry, id idtext.Match) error { return s.addCopy(ctx, e, id) }}
	if s.canRestore {
		listener.Show = s.addWaiting
	}
	return survey.Review(ctx, listener, func(l *restore.Letter, v restore.Verdict) error { return s.addLetter(ctx, l, v) })
}

// splitColumns lists the stories. An id of several lines stands for one id on each, unless a message has that very id.
func (s *search) splitColumns() {
	isListed := make(map[string]bool)
	for _, typed := range s.typed {
		ids := idtext.Lines(typed)
		if whole := s.stories[typed]; ids == nil || whole.Copies+whole.Skipped > 0 {
			ids = []string{typed}
		}
		for _, id := range ids {
			if !isListed[id] {
				isListed[id] = true
				s.IDs = append(s.IDs, s.stories[id])
			}
		}
	}
}

func newStory(id string) *Story {
	return &Story{ID: id, Stored: []*Copy{}, Letters: []*Letter{}, Waiting: []Waiting{}, Decisions: []Decision{}, settled: make(map[ledger.Key]ledger.Outcome)}
}

// measuring extends progress, so that the first pass over the letters gives their Reach.
func (s *search) measuring(progress restore.Progress) restore.Progress {
	return func(t *audit.Topic) func(*audit.Batch) {
		show := progress(t)
		if t != s.req.Letters || s.Letters != nil {
			return show
		}
		s.Letters = newReach(t)
		return func(b *audit.Batch) {
			for i := range b.Entries {
				s.Letters.add(&b.Entries[i])
			}
			show(b)
		}
	}
}

func (s *search) addCopy(ctx context.Context, e *audit.Entry, id idtext.Match) error {
	s.Topic.add(e)
	if !id.HasID {
		s.WithoutID++
	} else if s.Example == nil {
		s.Example = new(s.req.IDs.Last())
	}
	if id.HasID {
		s.addToCensus(ctx, e)
	}
	story := s.stories[id.Typed]
	if story == nil {
		return nil
	}
	one := &Copy{Address: audit.Address{Place: e.Place()}, Time: idtext.Time(e.Timestamp), id: id.Exact, padded: id.Padded}
	switch {
	case e.Aborted:
		one.Transaction = "aborted"
	case e.Open:
		one.Transaction = "open"
	default:
		story.Copies++
		// Whatever follows a recent message is recent too. Producers set the timestamps, and restore keeps the old one.
		if e.Timestamp < 0 || e.Offset >= s.req.Topic.Ranges[e.Partition].Start {
			s.recent[story]++
		}
	}
	if len(story.Stored) == maxListed {
		story.Unlisted++
		return nil
	}
	// The topic may be read in parts, the latest first.
	i, _ := slices.BinarySearchFunc(story.Stored, one, func(a, b *Copy) int { return a.Place.Compare(b.Place) })
	story.Stored = slices.Insert(story.Stored, i, one)
	return s.describe(ctx, &one.Message, new(e.Record()))
}

func (s *search) addLetter(ctx context.Context, l *restore.Letter, v restore.Verdict) error {
	story, room := s.stories[l.ID.Typed], maxListed
	story.Skipped++
	story.addDecisions(l, s.req.Letters)
	if l.IsOpen && v == restore.Stored && s.canRestore {
		story.closing = s.commands.Restore("") + " --close-stored"
	}
	hasSameID := identityOf(l.Rule) == s.Identity // as its original
	if hasSameID {
		story.original = max(story.original, l.Original)
	}
	if v == restore.Lost && !story.OriginalLost {
		story.OriginalLost, story.lostBy, story.lostAt = true, identityOf(l.Rule), l.Time
	}
	isUncompared := v == restore.Expired || v == restore.Unknown
	if v == restore.Untraceable || isUncompared && (l.IsFlagged || !hasSameID) {
		story.Undecided++
		if !l.IsSettled {
			story.undecided++
		}
	}
	if v == restore.Missing && !l.IsSettled {
		if !slices.Contains(story.restorable, l.ID.Exact) {
			story.restorable = append(story.restorable, l.ID.Exact)
		}
	}
	if v == restore.Missing || v == restore.Outdated {
		story.Missing++
		if !l.IsSettled {
			story.missing++
		}
		room += maxListed
	}
	if len(story.Letters) >= room {
		story.Unlisted++
		return nil
	}
	one := &Letter{Address: l.Address, Time: idtext.Time(l.Time), id: l.ID.Exact, padded: l.ID.Padded, Flagged: l.IsFlagged, Rule: l.Rule}
	one.IsOpen = l.IsOpen
	if d := l.Standing.Decision; d != nil {
		one.Decided = d.Outcome
	}
	if err := s.describe(ctx, &one.Message, &l.Record); err != nil {
		return err
	}
	one.judge(v, s.req.By, audit.Place{Partition: l.FirstPartition, Offset: l.FirstOffset}, story.Stored)
	one.Signs = s.signsOf(one, story.Stored)
	one.Text = one.explain(v, s.Identity)
	story.Letters = append(story.Letters, one)
	return nil
}

// judge sets a letter's kind, and compares it with the copies of its id under by. first is where it says that its
// original is.
func (l *Letter) judge(v restore.Verdict, by *records.Identity, first audit.Place, copies []*Copy) {
	l.DifferIn = []string{}
	switch v {
	case restore.Expired, restore.Untraceable:
		l.Kind = TooOld
		return
	case restore.Unknown, restore.Lost:
		l.Kind = Unknown
		return
	}
	var exact *audit.Place // of a copy that equals it as a whole
	for _, c := range copies {
		if c.Transaction != "" || c.id != l.id {
			continue
		}
		if c.whole == l.whole {
			exact = &c.Place
		}
		isOriginal := c.Place == first || first.Offset < 0 && c.Partition == first.Partition && l.Original == nil
		if isOriginal {
			l.Original = &c.Place
			l.DifferIn = fields.ExactDifference(by.Comparison, &c.read, &l.read).Parts
		}
		if v == restore.Stored && (l.StoredAt == nil || isOriginal) && l.read.Meaning.Repeats(c.read.Meaning) {
			l.StoredAt = &c.Place
		}
	}
	l.Kind = Conflict
	switch {
	case v != restore.Stored:
	case len(l.DifferIn) == 0 && !l.Flagged:
		l.Kind = Repeat
	case exact != nil:
		l.StoredAt = exact
	case identityOf(l.Rule) != by.Parts, l.Original != nil && len(l.DifferIn) == 0:
		// The proxy has used another id or other parts than this search, so an equal copy proves nothing.
		l.Kind, l.StoredAt = Unknown, nil
	}
}

// identityOf returns the identity in a letter's rule.
func identityOf(rule string) string {
	_, text, _ := strings.Cut(rule, " ")
	return text
}
