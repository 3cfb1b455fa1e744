package proxy

import (
	"context"
	"errors"
	"time"

	"github.com/IBM/sarama"
	"github.com/twmb/franz-go/pkg/kerr"
	"go.uber.org/zap"

	"github.com/oncegate/oncegate/dedup/keys"
	"github.com/oncegate/oncegate/dedup/stamp"
	"github.com/oncegate/oncegate/internal/records"
	"github.com/oncegate/oncegate/internal/wire"
	"github.com/oncegate/oncegate/proxy/frame"
	"github.com/oncegate/oncegate/proxy/keyed"
	"github.com/oncegate/oncegate/proxy/outcome"
	"github.com/oncegate/oncegate/proxy/topics"
)

// reserveSlot finds a new slot for batch i. The slot is used once keys are claimed for it.
func (s *requests) reserveSlot(i int, st *stamped, topic string) (slot keys.Slot, err error) {
	part := &s.produce.Partitions[i]
	for again := true; again; again = s.handlesAt != s.topics.Version() {
		s.handlesAt = s.topics.Version()
		*st = stamped{}
		st.Place = stamp.Place{Topic: s.topics.Handle(part.Topic, part.TopicID), Partition: part.Index}
	}
	at := topics.Partition{Topic: st.Place.Topic, Index: part.Index}
	from, known := s.proxy.keys.End(at)
	if !known {
		s.flush()
		if from, err = s.proxy.cfg.Cluster.End(topic, part.Index); err != nil {
			return slot, err
		}
		s.proxy.keys.Passed(at, from)
	}
	if err = s.haveProducer(); err == nil {
		err = s.takeLane(st, true)
	}
	return keys.Slot{Topic: s.topics.ID(part.Topic, part.TopicID), Partition: part.Index, ProducerID: st.Slot.ProducerID, Epoch: st.Slot.Epoch, First: st.Slot.First, From: from}, err
}

// look reserves a new slot for each of some batches, and finds out what is known of their keys.
func (s *requests) look(p *pending, all ...*keyed.Batch) (err error) {
	for _, kb := range all {
		st := &p.stamps[kb.Index]
		st.leave()
		if kb.Mine, err = s.reserveSlot(kb.Index, st, kb.Topic); err != nil {
			return err
		}
	}
	k := s.proxy.keys
	if k.Store == nil {
		k.Look(all)
		return nil
	}
	for _, kb := range all { // from now on its keys may be pending in the slot
		p.stamps[kb.Index].keyed = kb
	}
	s.flush()
	forwarded, err := k.Claim(s.ctx, all)
	s.proxy.stats.KeysUnchecked.Add(uint64(forwarded))
	for _, kb := range all {
		if err == nil && !kb.Claimed {
			p.stamps[kb.Index].keyed = nil
		}
	}
	return err
}

// fillSlot writes records into the slot in which their keys are pending, and finds out what the
// slot holds. The slot may be in another partition than the client's batch. If the leader of
// that partition refuses the records, fillSlot returns its error code.
func (s *requests) fillSlot(p *pending, kb *keyed.Batch, deadline time.Time) (code int16, err error) {
	ctx, cancel := context.WithDeadline(s.ctx, deadline)
	defer cancel()
	k, v, cluster := s.proxy.keys, &kb.Verdict, s.proxy.cfg.Cluster
	slot := v.Claim.Slot
	// These records take another connection. They must not overtake the client's earlier batches.
	err = s.awaitKeyed(func(earlier *keyed.Batch) bool {
		return earlier.TopicID == kb.TopicID && earlier.Producer.Partition == slot.Partition
	})
	if err != nil {
		return codeNone, err
	}
	some, err := kb.ToWrite(s.produce.Records(p.request[frame.LengthPrefix:], kb.Index))
	if err != nil {
		return codeNone, err
	}
	wire.StampBatch(some, slot.ProducerID, slot.Epoch, slot.First)
	s.flush()
	if expired := k.IsExpired(kb); expired || s.isForgotten(kb, v.Claim) {
		switch known, err := s.readSlot(ctx, kb, slot.From, expired); {
		case errors.Is(err, sarama.ErrTopicAuthorizationFailed): // the second search reports it
		case err != nil:
			return codeNone, err
		case known:
			return codeNone, nil
		}
	}
	code, from, err := cluster.Append(ctx, kb.Topic, slot.Partition, some)
	switch {
	case err != nil:
		return codeNone, err
	case code == codeNone && v.Sure:
		k.Acknowledged(kb, from)
		return codeNone, nil
	case code == codeNone:
	case isTaken(code):
		k.Taken(kb)
		from = slot.From
	default:
		return code, nil
	}
	found, err := s.readSlot(ctx, kb, from, false)
	if errors.Is(err, sarama.ErrTopicAuthorizationFailed) || err == nil && !found && k.SearchedInVain(v.Claim) {
		s.log().Warn("can't find out whether records are stored, so they may be stored twice; Oncegate's user needs READ on the topic",
			zap.String("topic", kb.Topic), zap.Int32("partition", slot.Partition), zap.Error(err))
		s.proxy.stats.KeysUnchecked.Add(uint64(len(v.Write)))
		k.Found(kb, nil, unknownOffset)
		kb.Blind = true
		return codeNone, nil
	}
	if err == nil && !found {
		err = outcome.ErrNotFound
	}
	return codeNone, err
}

// isForgotten reports whether the brokers may have forgotten the producer of a claim's slot.
// They remember it for a day, counted from the timestamps of its records. After that they would
// fill the slot again. If Kafka has no idempotence, Oncegate's own memory counts, too.
func (s *requests) isForgotten(kb *keyed.Batch, c *keys.Claim) bool {
	return time.Since(time.UnixMilli(min(c.At, kb.Timestamp))) > 12*time.Hour || s.proxy.cfg.Dialer.SearchesByTime(c.Slot.ProducerID)
}

// readSlot reads what the slot of a claim holds. It searches the log from an offset on. found
// is false if all in-sync replicas have nothing there yet. If the claim has expired, the
// records in the slot don't count.
func (s *requests) readSlot(ctx context.Context, kb *keyed.Batch, from int64, expired bool) (found bool, err error) {
	slot := kb.Verdict.Claim.Slot
	offset, held, err := s.proxy.cfg.Cluster.FindBatch(ctx, kb.Topic, slot.Partition, slot.ProducerID, slot.Epoch, slot.First, from, time.Time{})
	if err != nil || held == nil {
		return false, err
	}
	if expired {
		s.proxy.keys.Found(kb, nil, unknownOffset)
		return true, nil
	}
	decoded, whole, err := records.DecodeStored(held)
	if err != nil {
		return false, err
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
	return true, nil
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
	k, b, st := s.proxy.keys, &p.batches[i], &p.stamps[i]
	kb, code := st.keyed, told.ErrorCode
	s.mu.Lock()
	defer s.mu.Unlock()
	b.fate = fateSettled
	switch {
	case code == codeNone:
		k.Acknowledged(kb, told.BaseOffset)
		k.Stored(kb)
		s.countOtherValues(kb)
		k.Passed(topics.Partition{Topic: kb.Producer.Topic, Index: b.partition}, told.BaseOffset)
		st.turn.Free(true)
		if offset := k.Offset(kb, b.partition, told.BaseOffset); offset != told.BaseOffset || len(kb.Verdict.Write) < len(kb.Records) {
			b.reword(codeNone)
			b.answer.BaseOffset = offset
		}
	case isTaken(code): // the client's retry finds out what the slot holds
		k.Taken(kb)
		b.reword(codeNotEnoughReplicas)
		st.turn.Spoil()
	default:
		if wire.NeverStored(code) && !p.resent {
			k.Refused(kb)
		}
		st.turn.Spoil()
	}
	s.wakeForLane()
}
