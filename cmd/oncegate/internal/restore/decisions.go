package restore

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/oncegate/oncegate/internal/audit"
	"github.com/oncegate/oncegate/internal/config"
	"github.com/oncegate/oncegate/internal/kafka/records"
	"github.com/oncegate/oncegate/internal/skipped/deadletter"
	"github.com/oncegate/oncegate/internal/skipped/inbox"
	"github.com/oncegate/oncegate/internal/skipped/inbox/ledger"
)

// This file reads and writes decisions. Package inbox says which letters they cover.

// ReadDecisions makes the job obey the decisions that are in the dead-letter topic now.
func (j *Job) ReadDecisions(ctx context.Context) error {
	whole, err := j.Letters.Reopen(ctx)
	if err != nil {
		return err
	}
	marked, err := j.markedIn(ctx, whole)
	if err != nil {
		return err
	}
	rule := j.Inbox
	if last := j.Index.of(j.Topic.Name); rule == nil && last.identity != "" { // a dismissal must also hold in a shell that lacks the rule
		decided := ruleOf(last.identity, last.compare)
		decided.Window, decided.Deliveries = j.Window, j.By.Deliveries
		rule = j.inboxRule(*decided)
	}
	if rule != nil {
		j.box, err = inbox.Read(ctx, rule, marked)
	}
	return err
}

// ruleOf returns the rule that a decision names, or nil if this release can't read it.
func ruleOf(identity, compare string) *config.KeyRule {
	r := &config.KeyRule{By: "parts", Parts: identity, Compare: compare}
	if r.ID() == nil || r.Compared() == nil {
		return nil
	}
	return r
}

// Follow makes the job obey the rule of its topic. By must be set.
func (j *Job) Follow(r config.KeyRule) {
	j.Window, j.LastValueCounts = r.IDWindow(), r.Precaution == "on"
	if r.Compare != "" {
		j.Inbox = j.inboxRule(r)
	}
}

func (j *Job) inboxRule(r config.KeyRule) *inbox.Rule {
	topic := j.By.Topic
	return &inbox.Rule{KeyRule: r, Has: func(name string) bool { return name == topic }, Registry: j.By.Registry}
}

// IdentityOf returns what makes the messages of a topic unique under a rule, with the parts of its compare=.
func IdentityOf(r *inbox.Rule, topic string) *records.Identity {
	return &records.Identity{By: records.ByParts, Parts: r.Identity(), Compare: r.Compare, Topic: topic, Registry: r.Registry, Deliveries: r.Deliveries}
}

// Open returns how many conflicts of the topic were open when the decisions were last read.
func (j *Job) Open() int {
	if j.box == nil {
		return 0
	}
	return j.box.Tally().Open
}

// readStanding tells a letter and its message what has been decided.
func (j *Job) readStanding(ctx context.Context, l *Letter, m *message) (err error) {
	if j.box != nil {
		l.Standing, err = j.box.Of(ctx, &l.Letter, l.At, l.Time)
	}
	if l.Standing.Key == (ledger.Key{}) {
		l.Standing.Key = m.compared
	}
	if d := l.Standing.Decision; d != nil {
		m.decided = d.Outcome
	}
	l.IsOpen = l.MarkedConflict && m.decided == "" && len(l.Standing.Open) > 0
	return err
}

// Record ends a run that has written. It records the conflicts that were put back, and then the other open ones that the topic
// has. It returns the number of these others.
func (j *Job) Record(ctx context.Context) (closed int, err error) {
	if j.box == nil {
		if err := j.ReadDecisions(ctx); err != nil {
			return 0, err
		}
	}
	if err := j.record(ctx, j.putBack, deadletter.Stored, false); err != nil || j.Open() == 0 {
		return 0, err
	}
	j.Rule = IdentityOf(j.Inbox, j.Topic.Name)
	j.By, j.OnlyConflicts = j.Rule, true
	j.IDs, j.Since, j.rules = nil, time.Time{}, nil // whatever the run has selected
	done, err := j.Decide(ctx, nil, deadletter.Stored)
	return done.Closed, err
}

// places is a set of letters.
type places map[audit.Place]bool

// home is a partition of the dead-letter topic that has letters of a conflict.
type home struct {
	conflict  ledger.Key
	partition int32
}

// record writes a decision about each of some letters. Kafka cuts each partition by itself, so a retry in another partition
// could outlive that decision. Each such partition gets one, too.
func (j *Job) record(ctx context.Context, letters places, outcome deadletter.Outcome, isInferred bool) error {
	if len(letters) == 0 || j.SendDecisions == nil {
		return nil
	}
	lacking := make(map[home]bool)
	written := make(map[home]bool)
	part := stretchesOf(slices.SortedFunc(maps.Keys(letters), audit.Place.Compare))
	err := j.writeDecisions(ctx, part.of(j.Letters.FromStart()), outcome, isInferred, func(l *Letter) (bool, error) {
		if !letters[l.At] {
			return false, nil
		}
		s, err := j.box.Of(ctx, &l.Letter, l.At, l.Time)
		written[home{s.Key, l.At.Partition}] = true
		for _, open := range s.Open {
			lacking[home{s.Key, open.Partition}] = true
		}
		for _, earlier := range s.Decisions {
			lacking[home{s.Key, earlier.Partition}] = true
		}
		return true, err
	})
	for h := range written {
		delete(lacking, h)
	}
	if err == nil && len(lacking) > 0 {
		// These letters were not put back themselves. They only equal one under this rule.
		err = j.writeDecisions(ctx, j.Letters.FromStart(), outcome, outcome == deadletter.Stored, func(l *Letter) (bool, error) {
			s, err := j.box.Of(ctx, &l.Letter, l.At, l.Time)
			h := home{s.Key, l.At.Partition}
			isLacking := lacking[h]
			delete(lacking, h)
			return isLacking, err
		})
	}
	if err != nil {
		return fmt.Errorf("recording the decisions in %s: %w", j.Letters.Name, err)
	}
	return j.ReadDecisions(ctx)
}

// writeDecisions reads a part of the letters again, since they were not kept, and writes a decision about each one that is wanted.
func (j *Job) writeDecisions(ctx context.Context, part *audit.Topic, outcome deadletter.Outcome, isInferred bool, wants func(*Letter) (bool, error)) error {
	var pending []deadletter.Message
	size := 0
	for e, err := range part.Entries(ctx) {
		if err != nil {
			return err
		}
		l, ok := deadletter.Unwrap(e.Record())
		if !ok || l.Topic != j.Topic.Name {
			continue
		}
		isWanted, err := wants(&Letter{Letter: l, At: e.Place(), Time: e.Timestamp})
		if err != nil {
			return err
		}
		if !isWanted {
			continue
		}
		d := j.Inbox.Decide(&l, e.Offset, outcome)
		d.IsInferred = isInferred
		pending = append(pending, d.Message(e.Partition, time.Now()))
		size += pending[len(pending)-1].Size()
		if size >= sendBytes {
			if err := j.SendDecisions(pending); err != nil {
				return err
			}
			pending, size = nil, 0
		}
	}
	if err := ctx.Err(); err != nil {
		return err
	}
	return j.SendDecisions(pending)
}
