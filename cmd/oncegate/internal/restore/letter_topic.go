package restore

import (
	"context"

	"github.com/oncegate/oncegate/internal/audit"
	"github.com/oncegate/oncegate/internal/config"
	"github.com/oncegate/oncegate/internal/skipped/deadletter"
	"github.com/oncegate/oncegate/internal/skipped/inbox"
	"github.com/oncegate/oncegate/internal/skipped/inbox/ledger"
)

// letterTopic is what a survey knows of the dead-letter topic. It outlasts each comparison.
type letterTopic struct {
	progress Progress
	index    *Index
	before   passed       // what it has before the ranges of the request's Letters
	box      *inbox.Box   // says which letters the decisions cover; nil until they are read
	boxed    *audit.Topic // what the box has read
}

// passed counts the messages of the dead-letter topic that are not judged.
type passed struct{ foreign, unselected int }

// flaggedIn returns the parts of a whole dead-letter topic that have the flagged letters and the decisions of a request's topic. It
// reads what the index lacks.
func (t *letterTopic) flaggedIn(ctx context.Context, req Request, letters *audit.Topic) (*audit.Topic, error) {
	unread := letters.FromStart()
	for i, r := range unread.Ranges {
		unread.Ranges[i].Start = min(max(r.Start, t.index.ends[r.Partition]), r.End)
	}
	err := t.progress.eachBatch(ctx, unread, func(b *audit.Batch) error {
		for i := range b.Entries {
			record, at := b.Entries[i].Record(), b.Entries[i].Place()
			if d, ok := deadletter.UnwrapDecision(record); ok {
				t.index.AddDecision(&d, at)
				continue
			}
			l, ok := deadletter.Unwrap(record)
			if ok {
				t.index.AddLetter(&l, at)
			}
			switch logs := req.Letters.Ranges; {
			case int(at.Partition) >= len(logs) || at.Offset >= logs[at.Partition].Start:
			case ok && l.Topic == req.Topic.Name:
				t.before.unselected++
			default:
				t.before.foreign++
			}
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	t.index.NoteRead(letters)
	return t.index.of(req.Topic.Name).flagged.of(letters), nil
}

func (t *letterTopic) readDecisions(ctx context.Context, req Request) error {
	whole, err := req.Letters.Reopen(ctx)
	if err != nil {
		return err
	}
	flagged, err := t.flaggedIn(ctx, req, whole)
	if err != nil {
		return err
	}
	rule := req.Inbox
	if last := t.index.of(req.Topic.Name).decidedUnder; rule == nil && last != nil { // a dismissal must also hold in a shell that lacks the rule
		decided := *last
		decided.Window, decided.Deliveries = req.Window, req.By.Deliveries
		rule = req.inboxRule(decided)
	}
	if rule != nil {
		t.boxed = flagged
		t.box, err = inbox.Read(ctx, rule, flagged)
	}
	return err
}

// ruleOf returns the rule that a decision names, or nil if this release can't read it.
func ruleOf(d *deadletter.Decision) *config.Rule {
	r := &config.Rule{By: "parts", Parts: d.Identity, Compare: d.Comparison.Compare, Ignore: d.Comparison.Ignore}
	if _, err := d.Comparison.Comparer(); err != nil || r.ID() == nil {
		return nil
	}
	return r
}

// readStanding tells a letter and its message what has been decided.
func (t *letterTopic) readStanding(ctx context.Context, l *Letter, m *message) (err error) {
	if t.box != nil {
		l.Standing, err = t.box.Of(ctx, &l.Letter, l.At, l.Time)
	}
	if l.Standing.Key == (ledger.Key{}) {
		l.Standing.Key = m.compared
	}
	if d := l.Standing.Decision; d != nil {
		m.decided = d.Outcome
	}
	l.IsOpen = l.IsFlagged && m.decided == "" && len(l.Standing.Open) > 0
	return err
}
