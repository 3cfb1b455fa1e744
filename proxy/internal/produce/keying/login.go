package keying

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/oncegate/oncegate/internal/wire"
	"github.com/oncegate/oncegate/proxy/internal/produce/ask"
	"github.com/oncegate/oncegate/proxy/internal/produce/ownlogin"
	"github.com/oncegate/oncegate/proxy/internal/produce/step"
	"github.com/oncegate/oncegate/proxy/keyed"
)

// This file connects the step with ownlogin, which knows what a client's own login can do.

// admit reports whether the keys of batch i are looked at.
func admit(s *Step, p *step.Request, i int, rule *keyed.Rule) (bool, error) {
	err := s.login.Admit(i, rule)
	switch err {
	case ownlogin.ErrNoLogin:
	case ownlogin.ErrNoTopicIDs:
		s.Groups().skip(p, i, keysNeedTopicIDs)
	case ownlogin.ErrUntold:
		s.Groups().skip(p, i, keysNeedThePolicy)
	case nil:
		if p.Group != nil {
			return s.login.MayJoin(i, p.Group.Parts, lends(s, &s.view.Partitions[i].Batch))
		}
		return true, nil
	default:
		return false, err
	}
	return false, nil
}

// verify asks for the id of a batch's topic and for the right to write, once for each request and topic.
func verify(s *Step, kb *keyed.Batch) error {
	if slices.Contains(s.askedFor, kb.Topic) {
		return nil
	}
	err := s.ask.Verify(kb.Index)
	if err == nil {
		s.askedFor = append(s.askedFor, kb.Topic)
	}
	return err
}

// refusalOfUnnamed returns the error for batch i, whose topic id the broker has not named. It does not name
// a topic that the client's user may not see.
func refusalOfUnnamed(s *Step, i int) (code int16) {
	if s.login.IsOwn() && errors.Is(s.ask.TryWriting(i), ask.Forbidden) {
		return wire.TopicAuthorizationFailed
	}
	return wire.UnknownTopicID
}

// turn is a batch at the slot in which some of its keys are pending. It implements ownlogin.Slots.
type turn struct {
	s       *Step
	kb      *keyed.Batch
	refusal *wire.PartitionAnswer
}

// takeTurn gets on with the slot of a batch's verdict. If the leader of the slot's partition refuses the
// records, it returns that answer.
func takeTurn(s *Step, turns *ownlogin.Turns, kb *keyed.Batch, deadline time.Time) (refusal *wire.PartitionAnswer, err error) {
	ctx, cancel := context.WithDeadline(s.client.Ctx, deadline)
	defer cancel()
	delete(s.recalls.states, kb) // the turn may change it
	t := turn{s: s, kb: kb}
	s.conn.Flush()
	err = turns.Take(ctx, &s.login, kb, &t)
	return t.refusal, err
}

func (t *turn) Fill(ctx context.Context, whole bool) (err error) {
	t.refusal, err = t.s.fillSlot(ctx, t.kb, whole)
	return err
}

func (t *turn) Held(ctx context.Context, offset int64, batch []byte) error {
	return t.s.noteHeld(ctx, t.kb, offset, batch)
}

func (t *turn) IsForgotten() bool { return t.s.isForgotten(t.kb, t.kb.Verdict.Claim) }

// writtenMarks returns the marks of the records that are written for a batch's verdict.
func writtenMarks(kb *keyed.Batch) []uint64 {
	marks := make([]uint64, len(kb.Verdict.Write))
	for rank, i := range kb.Verdict.Write {
		marks[rank] = kb.Records[i].Mark
	}
	return marks
}
