package idfilter

import (
	"context"
	"errors"
	"time"

	"github.com/IBM/sarama"
	"go.uber.org/zap"

	"github.com/oncegate/oncegate/dedup/keys"
	"github.com/oncegate/oncegate/dedup/sequence"
	"github.com/oncegate/oncegate/internal/kafka/kafkalog"
	"github.com/oncegate/oncegate/internal/kafka/wire"
	"github.com/oncegate/oncegate/internal/report/notice"
	"github.com/oncegate/oncegate/proxy/ids/idtable"
	"github.com/oncegate/oncegate/proxy/produce/step"
	"github.com/oncegate/oncegate/upstream"
)

// This file reads from Kafka what a partition has stored of an idempotent producer. That is needed when a batch
// reuses its client's producer id, and an earlier Oncegate process may have written the batches before it.

// readState reads what the partition has stored of the batch's producer, and tells the core.
func (j *job) readState() error {
	k, kb := j.cfg.Keys, j.kb
	var state *keys.ProducerState
	err := j.w.Log().Run(j.ctx, func(r *kafkalog.Reader) (err error) {
		state, err = j.readProducer(j.ctx, r, kb)
		return err
	})
	var refusal sarama.KError
	switch {
	case err == nil:
	case upstream.MayPass(err), errors.Is(err, idtable.ErrNoSchema), j.ctx.Err() != nil:
		return errors.Join(err, j.ctx.Err())
	case state == nil && !errors.As(err, &refusal):
		return err
	default:
		j.noticeUnreadState(kb, err)
	}
	k.NoteProducerState(kb, state)
	return nil
}

// readProducer asks what the leader knows of a batch's producer, and reads its last batches. If only the reading
// fails, it returns the state with the error.
func (s *Step) readProducer(ctx context.Context, r *kafkalog.Reader, kb *idtable.Batch) (*keys.ProducerState, error) {
	last, err := r.Producer(ctx, kb.Producer.ID)
	if err != nil {
		return nil, err
	}
	state := &keys.ProducerState{From: kb.NewSlot.From}
	if last != nil && last.LastSequence >= 0 {
		state.Known = true
		state.Epoch = int16(last.ProducerEpoch)
		state.Next = sequence.Next(last.LastSequence)
	} else {
		last = nil
	}
	state.Batches, err = s.lastBatches(ctx, r, kb, last)
	return state, err
}

// startsAtOrBefore reports whether a producer's last batches begin at or before its retry kb.
func startsAtOrBefore(batches [][]byte, kb *idtable.Batch) bool {
	if len(batches) == 0 {
		return false
	}
	h, _ := wire.PeekBatch(batches[0])
	return h.ProducerEpoch < kb.Epoch || sequence.AtOrAfter(kb.BaseSequence, h.BaseSequence)
}

// maxSearchBytes is how many bytes at the end of a partition are read in one step to find a producer's batches.
const maxSearchBytes = 64 << 20

// lastBatches finds out what an idempotent producer has stored lately, so that its retries are recognised even if an earlier
// Oncegate process wrote their first attempts. It reads the producer's last batches from the log, and returns their sequence
// numbers and the ids of their records.
//
// last is what the leader remembers of the producer. The log is read even if that is nil, since some brokers list only
// transactional producers.
func (s *Step) lastBatches(ctx context.Context, r *kafkalog.Reader, kb *idtable.Batch, last *kafkalog.Producer) (all []keys.Logged, err error) {
	since := kb.OldestTimestamp
	isRetry := false // as far as the sequence numbers show
	if last != nil {
		since = min(since, last.LastTimestamp)
		isRetry = int16(last.ProducerEpoch) == kb.Epoch && sequence.AtOrAfter(last.LastSequence, kb.BaseSequence)
	}
	if !isRetry && since >= 0 && kb.OldestTimestamp-since > kafkalog.ClockSlack.Milliseconds() { // the producer has paused
		return nil, nil
	}
	// After the window, an equal message is a new one. Only its timestamp shows when the first one was stored.
	if !isRetry && kb.Rule.EndsOnTime() {
		since = max(since, time.Now().Add(-s.cfg.Keys.WindowOf(kb.Rule)).UnixMilli())
	}
	maxBytes := maxSearchBytes
	if last == nil { // nearly always there is nothing to find
		maxBytes /= 16
	}
	var batches [][]byte
	if since >= 0 {
		batches, err = r.LastBatches(ctx, kb.NewSlot.ProducerID, time.UnixMilli(since), maxBytes)
	}
	if since < 0 || (err == nil && isRetry && !startsAtOrBefore(batches, kb)) { // the timestamps are missing, or wrong
		batches, err = r.LastBatches(ctx, kb.NewSlot.ProducerID, time.Time{}, maxBytes)
	}
	for _, raw := range batches {
		h, _ := wire.PeekBatch(raw)
		b := keys.Logged{Epoch: h.ProducerEpoch, Next: sequence.Next(h.LastSequence()), Offset: h.BaseOffset}
		got, err := s.cfg.Keys.ReadStored(ctx, raw, &kb.Identity, func() {})
		if errors.Is(err, idtable.ErrNoSchema) {
			return nil, err
		}
		b.Records = got.Records
		if !got.Whole {
			b.Offset = step.UnknownOffset
		}
		all = append(all, b)
	}
	return all, err
}

func (s *Step) noticeUnreadState(kb *idtable.Batch, err error) {
	s.client.Log().Debug("can't read what an idempotent producer has stored", zap.String("topic", kb.Topic), zap.Error(err))
	s.report.noticeRule(kb.Topic, notice.ProducerStateUnreadable)
}
