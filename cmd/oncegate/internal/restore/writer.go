package restore

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/oncegate/oncegate/internal/audit"
	"github.com/oncegate/oncegate/internal/ids/match"
	"github.com/oncegate/oncegate/internal/skipped/deadletter"
	"github.com/oncegate/oncegate/internal/skipped/inbox/ledger"
)

// Send writes messages to a topic, in their order.
type Send func([]deadletter.Message) error

// Writer puts back what a survey chooses, and records decisions. A function that is not needed may be nil.
type Writer struct {
	Survey    *Survey
	Messages  Send            // to the topic
	Decisions map[string]Send // to each dead-letter topic
}

// PutBack writes the letters that Survey.Count counts as restored. It takes the place of the listener's OnChosen.
func (w Writer) PutBack(ctx context.Context, listener Listener) (Result, error) {
	out := portions{send: w.sendMessages}
	listener.OnChosen = func(l *Letter) error { return out.add(l.message()) }
	result, err := w.Survey.Count(ctx, listener)
	if err == nil {
		err = out.flush()
	}
	return result, err
}

// CarryOut writes what the survey has planned. The messages go first: if the run ends between the two writes, the next one finds
// them in the topic.
func (w Writer) CarryOut(ctx context.Context, p *Plan) error {
	decided := make(places)
	var messages []deadletter.Message
	for _, one := range p.decided {
		decided[one.At] = true
		messages = append(messages, one.message())
	}
	if p.Restored > 0 {
		if err := w.sendMessages(messages); err != nil {
			return err
		}
	}
	if err := w.record(ctx, decided, p.outcome, false); err != nil {
		return err
	}
	return w.record(ctx, p.found, deadletter.Stored, true)
}

// Record follows PutBack. It records the conflicts that were put back, and then the other open ones that the topic has. It returns
// the number of these others.
func (w Writer) Record(ctx context.Context, done Result) (closed int, err error) {
	s := w.Survey
	if s.letters.box == nil {
		if err := s.ReadDecisions(ctx); err != nil {
			return 0, err
		}
	}
	if err := w.record(ctx, done.putBack, deadletter.Stored, false); err != nil || s.Open() == 0 {
		return 0, err
	}
	all := s.req.ForConflicts()
	all.IDs, all.Since = nil, time.Time{} // whatever the run has selected
	plan, err := s.With(all).Plan(ctx, nil, deadletter.Stored, Listener{})
	if err != nil {
		return 0, err
	}
	return plan.Closed, w.CarryOut(ctx, plan)
}

func (w Writer) sendMessages(all []deadletter.Message) error {
	if err := w.Messages(all); err != nil {
		return fmt.Errorf("writing to %s: %w", w.Survey.req.Topic.Name, err)
	}
	return nil
}

func (l *Letter) message() deadletter.Message {
	return deadletter.Message{Record: l.Record, Partition: l.Partition}
}

// home is a partition of the dead-letter topic that has letters of a conflict.
type home struct {
	conflict  ledger.Key
	partition int32
}

// record writes a decision about each of some letters. Kafka cuts each partition by itself, so a retry in another partition
// could outlive that decision. Each such partition gets one, too.
func (w Writer) record(ctx context.Context, letters places, outcome deadletter.Outcome, isInferred bool) error {
	if len(letters) == 0 {
		return nil
	}
	req, box := w.Survey.req, w.Survey.letters.box
	lacking := make(map[home]bool)
	written := make(map[home]bool)
	part := stretchesOf(slices.SortedFunc(maps.Keys(letters), audit.Place.Compare))
	err := w.writeDecisions(ctx, part.of(req.allLetters()), outcome, isInferred, func(l *Letter) (bool, error) {
		if !letters[l.At] {
			return false, nil
		}
		s, err := box.Of(ctx, &l.Letter, l.At, l.Time)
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
		err = w.writeDecisions(ctx, req.allLetters(), outcome, outcome == deadletter.Stored, func(l *Letter) (bool, error) {
			s, err := box.Of(ctx, &l.Letter, l.At, l.Time)
			h := home{s.Key, l.At.Partition}
			isLacking := lacking[h]
			delete(lacking, h)
			return isLacking, err
		})
	}
	if err != nil {
		return fmt.Errorf("recording the decisions in %s: %w", req.Letters.Name, err)
	}
	return w.Survey.ReadDecisions(ctx)
}

// writeDecisions reads a part of the letters again, since they were not kept, and writes a decision about each one that is wanted.
func (w Writer) writeDecisions(ctx context.Context, part *audit.Topic, outcome deadletter.Outcome, isInferred bool, wants func(*Letter) (bool, error)) error {
	req, out := w.Survey.req, portions{send: w.sendToLetters}
	for e, err := range part.Entries(ctx) {
		if err != nil {
			return err
		}
		l, ok := deadletter.Unwrap(e.Record())
		if !ok || l.Topic != req.Topic.Name {
			continue
		}
		isWanted, err := wants(&Letter{Letter: l, At: e.Place(), Time: TimeOf(&l, &e)})
		if err != nil {
			return err
		}
		if !isWanted {
			continue
		}
		d := req.Inbox.Decide(&l, e.Offset, outcome)
		d.IsInferred = isInferred
		if err := out.add(d.Message(e.Partition, time.Now())); err != nil {
			return err
		}
		// A purge may be running that has not seen this decision, and erases the letter. It leaves what comes after the decision.
		if outcome == deadletter.Reopened && match.IsOwnLetters(req.Letters.Names()[0]) {
			moved, _ := deadletter.Move(e.Record(), arrivalOf(&e))
			if err := out.add(deadletter.Message{Record: moved, Partition: e.Partition}); err != nil {
				return err
			}
		}
	}
	if err := ctx.Err(); err != nil {
		return err
	}
	return out.flush()
}

// sendToLetters sends each decision or moved record to its dead-letter topic. Their partitions are those of the request's Letters.
func (w Writer) sendToLetters(all []deadletter.Message) error {
	letters, byTopic := w.Survey.req.Letters, make(map[string][]deadletter.Message)
	for _, m := range all {
		at := letters.Locate(audit.Place{Partition: m.Partition})
		topic := cmp.Or(at.Topic, letters.Name)
		m.Partition = at.Partition
		byTopic[topic] = append(byTopic[topic], m)
	}
	for _, topic := range slices.Sorted(maps.Keys(byTopic)) {
		if err := w.Decisions[topic](byTopic[topic]); err != nil {
			return err
		}
	}
	return nil
}

// sendBytes is about how much is written at once.
const sendBytes = 4 << 20

// portions sends messages once they have sendBytes together.
type portions struct {
	send    Send
	pending []deadletter.Message
	size    int
}

func (p *portions) add(m deadletter.Message) error {
	p.pending = append(p.pending, m)
	p.size += m.Size()
	if p.size < sendBytes {
		return nil
	}
	return p.flush()
}

func (p *portions) flush() error {
	pending := p.pending
	p.pending, p.size = nil, 0
	return p.send(pending)
}
