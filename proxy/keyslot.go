package proxy

import (
	"context"
	"errors"
	"time"

	"github.com/IBM/sarama"
	"github.com/twmb/franz-go/pkg/kerr"
	"go.uber.org/zap"

	"github.com/oncegate/oncegate/dedup"
	"github.com/oncegate/oncegate/dedup/keys"
	"github.com/oncegate/oncegate/internal/records"
	"github.com/oncegate/oncegate/internal/wire"
	"github.com/oncegate/oncegate/proxy/frame"
	"github.com/oncegate/oncegate/proxy/keyed"
	"github.com/oncegate/oncegate/proxy/outcome"
	"github.com/oncegate/oncegate/proxy/topics"
)

// look reserves a new slot for each of some batches, and finds out what is known of their keys.
func (s *requests) look(p *pending, all ...*keyed.Batch) (err error) {
	for _, kb := range all {
		st := &p.stamps[kb.Index]
		st.leave()
		if kb.Borrows {
			kb.Mine, err = s.ownSlot(kb)
		} else {
			kb.Mine, err = s.reserveSlot(kb, st)
		}
		if err != nil {
			return err
		}
	}
	k := s.proxy.keys
	if k.Store == nil {
		k.Look(all)
		return nil
	}
	s.flush()
	forwarded, err := k.Claim(s.ctx, all)
	s.proxy.stats.KeysUnchecked.Add(uint64(forwarded))
	for _, kb := range all {
		if kb.Claimed {
			p.stamps[kb.Index].keyed = kb
		}
	}
	return err
}

// fillSlot writes records into the slot in which their keys are pending, and finds out what the
// slot holds. The slot may be in another partition than the client's batch. If the leader of
// that partition refuses the records, fillSlot returns its answer.
func (s *requests) fillSlot(p *pending, kb *keyed.Batch, deadline time.Time) (refusal *wire.PartitionAnswer, err error) {
	ctx, cancel := context.WithDeadline(s.ctx, deadline)
	defer cancel()
	k, v := s.proxy.keys, &kb.Verdict
	slot := v.Claim.Slot
	// These records take another connection. They must not overtake the client's earlier batches.
	err = s.awaitKeyed(func(earlier *keyed.Batch) bool {
		return earlier.TopicID == kb.TopicID && earlier.Producer.Partition == slot.Partition
	})
	if err != nil {
		return nil, err
	}
	some, err := kb.ToWrite(s.produce.Records(p.request[frame.LengthPrefix:], kb.Index))
	if err != nil {
		return nil, err
	}
	wire.StampBatch(some, slot.ProducerID, slot.Epoch, slot.First)
	s.flush()
	if expired := k.IsExpired(kb); expired || s.isForgotten(kb, v.Claim) {
		switch known, err := s.readSlot(ctx, kb, slot.From, expired); {
		case errors.Is(err, sarama.ErrTopicAuthorizationFailed): // the second search reports it
		case err != nil:
			return nil, err
		case known:
			return nil, nil
		}
	}
	switch open, err := k.Join(ctx, kb); {
	case err != nil:
		return nil, err
	case !open:
		return nil, s.leaveClosed(ctx, kb)
	}
	told, err := s.errand(kb.Topic, slot.Partition).Append(ctx, some)
	code, from := told.Code, told.Offset
	switch {
	case err != nil:
		return nil, err
	case code == codeNone && v.Sure:
		k.Acknowledged(kb, from)
		return nil, nil
	case code == codeNone:
	case isTaken(code):
		k.Taken(kb)
		from = slot.From
	default:
		if wire.NeverStored(code) && !told.Resent {
			k.Refused(kb)
		}
		a := wire.Refused(*told.Whole, v.Write)
		return &a, nil
	}
	found, err := s.readSlot(ctx, kb, from, false)
	if err == nil && !found && v.Claim.Borrowed() && isTaken(code) {
		// An earlier process may have filled the slot before its keys were claimed.
		if found, err = s.readSlot(ctx, kb, unknownOffset, false); err == nil && !found {
			k.Found(kb, nil, unknownOffset)
			return nil, nil
		}
	}
	if errors.Is(err, sarama.ErrTopicAuthorizationFailed) || err == nil && !found && k.SearchedInVain(v.Claim) {
		s.log().Warn("can't find out whether records are stored, so they may be stored twice; Oncegate's user needs READ on the topic",
			zap.String("topic", kb.Topic), zap.Int32("partition", slot.Partition), zap.Error(err))
		s.proxy.stats.KeysUnchecked.Add(uint64(len(v.Write)))
		k.Found(kb, nil, unknownOffset)
		kb.Blind = true
		return nil, nil
	}
	if err == nil && !found {
		err = outcome.ErrNotFound
	}
	return nil, err
}

// leaveClosed sets the keys of a closed slot free. It looks into the slot first: an Oncegate of an
// earlier release writes there without being counted.
func (s *requests) leaveClosed(ctx context.Context, kb *keyed.Batch) error {
	slot := kb.Verdict.Claim.Slot
	offset, held, err := s.errand(kb.Topic, slot.Partition).Glance(ctx, slot.ProducerID, slot.Epoch, slot.First, slot.From)
	switch {
	case held != nil:
		return s.noteHeld(kb, offset, held)
	case err == nil, errors.Is(err, sarama.ErrTopicAuthorizationFailed):
		s.proxy.keys.Found(kb, nil, unknownOffset)
		return nil
	}
	return err
}

// isForgotten reports whether the brokers may have forgotten the producer of a claim's slot.
// They remember it for a day, counted from the timestamps of its records. After that they would
// fill the slot again. If Kafka has no idempotence, Oncegate's own memory counts, too.
func (s *requests) isForgotten(kb *keyed.Batch, c *keys.Claim) bool {
	return time.Since(time.UnixMilli(min(c.At, kb.Timestamp))) > 12*time.Hour || s.proxy.cfg.Dialer.SearchesByTime(c.Slot.ProducerID)
}

// readSlot reads what the slot of a claim holds. It searches the log from an offset on, or from
// the batch's time on if the offset is negative. found is false if all in-sync replicas have nothing
// there yet. If the claim has expired, the records in the slot don't count.
func (s *requests) readSlot(ctx context.Context, kb *keyed.Batch, from int64, expired bool) (found bool, err error) {
	slot := kb.Verdict.Claim.Slot
	offset, held, err := s.errand(kb.Topic, slot.Partition).FindBatch(ctx, slot.ProducerID, slot.Epoch, slot.First, from, time.UnixMilli(kb.Timestamp))
	if err != nil || held == nil {
		return false, err
	}
	if expired {
		s.proxy.keys.Found(kb, nil, unknownOffset)
		return true, nil
	}
	err = s.noteHeld(kb, offset, held)
	return err == nil, err
}

// noteHeld records the batch that the log has in the slot of a claim.
func (s *requests) noteHeld(kb *keyed.Batch, offset int64, held []byte) error {
	s.noteFilled(topics.Partition{Topic: kb.Producer.Topic, Index: kb.Verdict.Claim.Slot.Partition}, held)
	decoded, whole, err := records.DecodeStored(held)
	if err != nil {
		return err
	}
	if !whole {
		offset = unknownOffset
	}
	all, _ := decoded.Keys(&kb.Identity)
	marks := make([]uint64, len(all))
	for i := range all {
		marks[i] = all[i].Mark
	}
	s.proxy.keys.Found(kb, marks, offset)
	return nil
}

// isTaken reports whether a broker's error means that a slot may hold another batch.
func isTaken(code int16) bool { return outcome.AboutSequences(code) || code == codeDuplicateSequence }

// isRefusedEverywhere reports whether a broker's error is about the records or their topic. Then
// no partition would take them, and no retry helps.
func isRefusedEverywhere(code int16) bool {
	return wire.NeverStored(code) && !kerr.IsRetriable(kerr.ErrorForCode(code))
}

// settleKeyed records the broker's answer for a batch whose records have keys. If nobody
// knows whether the batch is stored, its keys stay pending, and the client's retry goes into the
// same slot.
func (s *answers) settleKeyed(p *pending, i int, told *wire.ProduceResponsePartition) {
	s.recordKeyed(p, i, told.ErrorCode, told.BaseOffset)
	s.wakeForLane()
}

// recordKeyed is settleKeyed for either of the session's goroutines.
func (s *session) recordKeyed(p *pending, i int, code int16, written int64) {
	k, b, st := s.proxy.keys, &p.batches[i], &p.stamps[i]
	kb := st.keyed
	if code == codeNone && kb.Verdict.Claim.Borrowed() {
		s.showLoan(kb)
	}
	if wire.NeverStored(code) && !p.resent {
		k.Refused(kb)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	b.fate = fateSettled
	switch {
	case code == codeNone:
		k.Acknowledged(kb, written)
		k.Stored(kb)
		s.countOtherValues(kb)
		k.Passed(topics.Partition{Topic: kb.Producer.Topic, Index: b.partition}, written)
		st.turn.Free(true)
		if offset := k.Offset(kb, b.partition, written); offset != written || len(kb.Verdict.Write) < len(kb.Records) {
			b.reword(codeNone)
			b.answer.BaseOffset = offset
		}
	case isTaken(code): // the client's retry finds out what the slot holds
		k.Taken(kb)
		b.reword(codeNotEnoughReplicas)
		if code != dedup.CodeOutOfOrderSequence { // the error is about the producer
			st.turn.Spoil()
		}
		st.turn.Park(kb.Mine.From)
	default:
		st.turn.Spoil()
	}
}
