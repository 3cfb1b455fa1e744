package keying

import (
	"context"
	"errors"
	"time"

	"github.com/IBM/sarama"
	"go.uber.org/zap"

	"github.com/oncegate/oncegate/dedup/keys"
	"github.com/oncegate/oncegate/internal/logs"
	"github.com/oncegate/oncegate/internal/meaning"
	"github.com/oncegate/oncegate/internal/wire"
	"github.com/oncegate/oncegate/proxy/internal/produce/attempts"
	"github.com/oncegate/oncegate/proxy/internal/produce/step"
	"github.com/oncegate/oncegate/proxy/keyed"
	"github.com/oncegate/oncegate/proxy/outcome"
	"github.com/oncegate/oncegate/proxy/topics"
)

// look reserves a new slot for each of some batches, and finds out what is known of their keys.
func (s *Step) look(p *step.Request, all ...*keyed.Batch) (err error) {
	for _, kb := range all {
		st := &p.Stamps[kb.Index]
		st.Leave()
		if kb.Borrows {
			kb.Mine, err = s.ownSlot(kb)
		} else {
			kb.Mine, err = s.reserveSlot(kb, st)
		}
		if err != nil {
			return err
		}
		attemptsOn(s, kb.Index).Note(kb.Mine, attempts.Reserved)
	}
	k := s.cfg.Keys
	if k.Store == nil {
		k.Look(all)
		return nil
	}
	s.conn.Flush()
	forwarded, err := k.Claim(s.client.Ctx, all)
	s.claimFailed = err != nil
	s.cfg.Stats.KeysUnchecked.Add(uint64(forwarded))
	for _, kb := range all {
		if kb.Claimed {
			p.Stamps[kb.Index].Keyed = kb
		}
	}
	return err
}

// fillSlot writes records into the slot in which their keys are pending, and finds out what the
// slot holds. The slot may be in another partition than the client's batch. If the leader of
// that partition refuses the records, fillSlot returns its answer. whole is as in ownlogin.Slots.
func (s *Step) fillSlot(ctx context.Context, kb *keyed.Batch, whole bool) (refusal *wire.PartitionAnswer, err error) {
	k, v := s.cfg.Keys, &kb.Verdict
	slot := v.Claim.Slot
	// These records may take another connection. They must not overtake the client's earlier batches.
	err = s.awaitKeyed(func(earlier *keyed.Batch) bool {
		return earlier.TopicID == kb.TopicID && earlier.Producer.Partition == slot.Partition
	})
	if err != nil {
		return nil, err
	}
	some, isJoined, err := kb.Filling(k, s.view.RecordsOf(kb.Index))
	if err != nil {
		return nil, err
	}
	wire.StampBatch(some, slot.ProducerID, slot.Epoch, slot.First)
	s.conn.Flush()
	if k.IsExpired(kb) || s.isForgotten(kb, v.Claim) {
		switch known, err := s.readSlot(ctx, kb, slot.From, true); {
		case errors.Is(err, sarama.ErrTopicAuthorizationFailed): // the second search reports it
		case err != nil:
			return nil, err
		case known:
			return nil, nil
		}
	}
	earlier := attemptsOn(s, kb.Index)
	isCounted := k.Store != nil && earlier.Doubts(slot) // as a writer, and it stays one
	if !isCounted {
		switch open, err := k.Join(ctx, kb); {
		case err != nil:
			return nil, err
		case !open:
			return nil, s.leaveClosed(ctx, kb)
		}
	}
	told, err := s.logOf(kb, slot.Partition).Append(ctx, some)
	var m meaning.Meaning
	if err == nil {
		m = meaningOf(told.Answer().ErrorCode, told.Answer().BaseOffset, told.Resent)
	}
	earlier.NoteErrand(slot, told, m, err)
	from := m.Offset
	if err == nil {
		s.login.Answered(kb, m)
	}
	switch {
	case err != nil:
		return nil, err
	case m.Outcome == meaning.Stored && v.Sure:
		k.Acknowledged(kb, from)
		return nil, nil
	case m.Outcome == meaning.Stored && whole:
		s.noteFilled(topics.Partition{Topic: kb.Producer.Topic, Index: slot.Partition}, some)
		k.Found(kb, writtenMarks(kb), from)
		return nil, nil
	case m.Outcome == meaning.Stored:
	case m.Taken:
		k.Taken(kb)
		from = slot.From
	default:
		if m.Outcome == meaning.Refused && !isCounted {
			k.Refused(kb)
		}
		if isJoined && m.Cause == meaning.Records { // the batch's own records may not be to blame
			return nil, s.leaveClosed(ctx, kb)
		}
		a := wire.Refused(*told.Answer(), v.Write)
		return &a, nil
	}
	found, err := s.readSlot(ctx, kb, from, false)
	if err == nil && !found && v.Claim.Borrowed() && m.Taken {
		// An earlier process may have filled the slot before its keys were claimed.
		if found, err = s.readSlot(ctx, kb, step.UnknownOffset, false); err == nil && !found {
			k.Found(kb, nil, step.UnknownOffset)
			return nil, nil
		}
	}
	if errors.Is(err, sarama.ErrTopicAuthorizationFailed) && !s.login.IsOwn() || err == nil && !found && k.SearchedInVain(v.Claim) {
		s.client.Log().Warn("can't find out whether records are stored, so they may be stored twice; Oncegate's user needs READ on the topic",
			zap.String("topic", kb.Topic), zap.Int32("partition", slot.Partition), zap.Error(err))
		s.cfg.Stats.KeysUnchecked.Add(uint64(len(v.Write)))
		k.Found(kb, nil, step.UnknownOffset)
		kb.Blind = true
		return nil, nil
	}
	if err == nil && !found {
		err = outcome.ErrNotFound
	}
	return nil, err
}

// leaveClosed sets the keys of a slot free that must not be filled any more. It looks into the slot first: an
// Oncegate of an earlier release writes there without being counted, and Kafka may refuse what it has stored before.
func (s *Step) leaveClosed(ctx context.Context, kb *keyed.Batch) error {
	slot := kb.Verdict.Claim.Slot
	offset, held, err := s.find(ctx, kb, slot, slot.From, logs.Committed)
	switch {
	case held != nil:
		return s.noteHeld(ctx, kb, offset, held)
	case err == nil, errors.Is(err, sarama.ErrTopicAuthorizationFailed), s.login.IsOwn() && logs.IsElsewhere(err):
		s.cfg.Keys.Found(kb, nil, step.UnknownOffset)
		return nil
	}
	return err
}

// isForgotten reports whether the brokers may have forgotten the producer of a claim's slot.
// They remember it for a day, counted from the timestamps of its records. After that they would
// fill the slot again. If Kafka has no idempotence, Oncegate's own memory counts, too.
func (s *Step) isForgotten(kb *keyed.Batch, c *keys.Claim) bool {
	return time.Since(time.UnixMilli(min(c.At, kb.Timestamp))) > 12*time.Hour || s.cfg.Dialer.SearchesByTime(c.Slot.ProducerID)
}

// readSlot reads what the slot of a claim holds. It searches the log from an offset on, or from
// the batch's time on if the offset is negative. found is false if all in-sync replicas have nothing
// there yet. old means that the slot is only read for its age. Then no batch is waited for, and the
// records of an expired claim don't count.
func (s *Step) readSlot(ctx context.Context, kb *keyed.Batch, from int64, old bool) (found bool, err error) {
	slot := kb.Verdict.Claim.Slot
	reach := logs.Awaited
	if old && !s.cfg.Dialer.Emulates() {
		reach = logs.Written
	}
	offset, held, err := s.find(ctx, kb, slot, from, reach)
	if err != nil || held == nil {
		return false, err
	}
	if old && s.cfg.Keys.IsExpired(kb) {
		s.cfg.Keys.Found(kb, nil, step.UnknownOffset)
		return true, nil
	}
	err = s.noteHeld(ctx, kb, offset, held)
	return err == nil, err
}

// noteHeld records the batch that the log has in the slot of a claim.
func (s *Step) noteHeld(ctx context.Context, kb *keyed.Batch, offset int64, held []byte) error {
	s.noteFilled(topics.Partition{Topic: kb.Producer.Topic, Index: kb.Verdict.Claim.Slot.Partition}, held)
	got, err := s.cfg.Keys.ReadStored(ctx, held, kb.Rule, &kb.Identity, s.flush)
	if err != nil {
		return err
	}
	if !got.Whole {
		offset = step.UnknownOffset
	}
	s.cfg.Keys.Holds(kb, got.Records, offset)
	return nil
}

// find looks for the batch in a slot of kb's topic.
func (s *Step) find(ctx context.Context, kb *keyed.Batch, slot keys.Slot, from int64, reach logs.Reach) (offset int64, held []byte, err error) {
	search := logs.Search{ProducerID: slot.ProducerID, Epoch: slot.Epoch, First: slot.First, From: from, Since: time.UnixMilli(kb.Timestamp), Reach: reach}
	found, err := s.logOf(kb, slot.Partition).Find(ctx, search)
	return found.Offset, found.Batch, err
}

// logOf returns the log of a partition of kb's topic.
func (s *Step) logOf(kb *keyed.Batch, partition int32) logs.Log {
	if partition == kb.Producer.Partition {
		return s.ask.LogOf(kb.Index)
	}
	return s.ask.Log(kb.Topic, partition)
}
