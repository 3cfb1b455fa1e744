package keying

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/IBM/sarama"
	"github.com/twmb/franz-go/pkg/kmsg"
	"go.uber.org/zap"

	"github.com/oncegate/oncegate/dedup/keys"
	"github.com/oncegate/oncegate/internal/wire"
	"github.com/oncegate/oncegate/proxy/internal/notices"
	"github.com/oncegate/oncegate/proxy/internal/produce/step"
	"github.com/oncegate/oncegate/proxy/internal/roster"
	"github.com/oncegate/oncegate/proxy/keyed"
	"github.com/oncegate/oncegate/proxy/topics"
	"github.com/oncegate/oncegate/upstream"
)

// If keys are only in memory, an idempotent producer's records are written with its own producer id.
// dedup/keys/loans.go has the rules.

var (
	keysOutOfStep = notices.Notice{
		What:   "a repeat of an idempotent producer was left out, so Kafka no longer has its sequences; if Oncegate is killed, a retry of its messages without a key can be stored twice",
		Remedy: "set STATE_DIR or IDEMPOTENCY_STORE, or give each message a key",
	}
	keysTooOld = notices.Notice{
		What:   "a repeat of an idempotent producer was left out; its timestamps lie before the rule's window, so if Oncegate is killed, a retry can be stored twice",
		Remedy: "set STATE_DIR or IDEMPOTENCY_STORE, or use current timestamps",
	}
	keysBindProducer = notices.Notice{
		What:   "a repeat of an idempotent producer was left out; if enforce is taken back, Kafka refuses its batches until the producer is restarted",
		Remedy: "set STATE_DIR or IDEMPOTENCY_STORE, or restart the producers together with Oncegate",
	}
	keysNotRecalled = notices.Notice{
		What:   "can't read what an idempotent producer has stored before Oncegate started; a retry can be stored twice if one of its messages was ever left out",
		Remedy: "give the user that the brokers see READ on the topic, or set STATE_DIR or IDEMPOTENCY_STORE",
	}
)

// borrows reports whether a batch is written with its client's producer id.
func (s *Step) borrows(kb *keyed.Batch) bool { return lends(s, &s.view.Partitions[kb.Index].Batch) }

// lends is borrows for the header of a client's batch.
func lends(s *Step, h *wire.BatchHeader) bool {
	return h.ProducerID >= 0 && h.BaseSequence >= 0 && s.cfg.Keys.AreVolatile() && !s.cfg.Dialer.Emulates()
}

// ownSlot returns the slot that the client's own stamp names.
func (s *Step) ownSlot(kb *keyed.Batch) (keys.Slot, error) {
	by := kb.Producer
	from, err := s.logEndOf(kb.Topic, topics.Partition{Topic: by.Topic, Index: by.Partition})
	return keys.Slot{Topic: kb.TopicID, Partition: by.Partition, ProducerID: by.ID, Epoch: kb.Epoch, First: kb.First, From: from}, err
}

// recall finds out what the partition has of a batch's producer. An earlier process may have
// written it.
func (s *Step) recall(kb *keyed.Batch, deadline time.Time) error {
	ctx, cancel := context.WithDeadline(s.client.Ctx, deadline)
	defer cancel()
	k, errand := s.cfg.Keys, s.errand(kb.Topic, kb.Mine.Partition)
	version, err := s.ask.Newest(kmsg.DescribeProducers)
	if err != nil {
		return err
	}
	s.conn.Flush()
	var last *upstream.LastBatch
	if version >= 0 {
		last, err = errand.LastBatch(ctx, kb.Mine.ProducerID)
	}
	if refusal := sarama.KError(0); version < 0 || errors.As(err, &refusal) && !upstream.MayPass(err) {
		s.noteNotRecalled(kb, err)
		k.Told(kb, nil)
		return nil
	}
	if err != nil {
		return err
	}
	state := keys.ProducerState{From: kb.Mine.From}
	if last != nil {
		state.Known, state.Epoch, state.Next = true, last.Epoch, nextSequence(last.Last)
	}
	if state.Batches, err = s.lastBatches(ctx, kb, last); upstream.MayPass(err) || errors.Is(err, keyed.ErrNoSchema) || s.client.Ctx.Err() != nil {
		return errors.Join(err, s.client.Ctx.Err())
	} else if err != nil {
		s.noteNotRecalled(kb, err)
	}
	k.Told(kb, &state)
	return nil
}

func nextSequence(last int32) int32 { return int32((uint32(last) + 1) & (1<<31 - 1)) }

// notBefore reports whether sequence a is b or comes after it. Sequences wrap.
func notBefore(a, b int32) bool { return uint32(a-b)&(1<<31-1) < 1<<30 }

// reachesBack reports whether a producer's last batches begin no later than its retry.
func reachesBack(batches [][]byte, kb *keyed.Batch) bool {
	if len(batches) == 0 {
		return false
	}
	h, _ := wire.PeekBatch(batches[0])
	return h.ProducerEpoch < kb.Epoch || notBefore(kb.First, h.BaseSequence)
}

// mostRecalled is how much of a partition's end is read in one step to find a producer's batches, in
// bytes.
const mostRecalled = 64 << 20

// clocksDiffer is how much the clocks of brokers and clients may differ.
const clocksDiffer = time.Minute

// lastBatches reads the producer's batches that may hold the records of its retries. It does so even if
// last is nil: some brokers name only producers with transactions.
func (s *Step) lastBatches(ctx context.Context, kb *keyed.Batch, last *upstream.LastBatch) (all []keys.Logged, err error) {
	since, isRetry := kb.Timestamp, false // as far as the sequences tell
	if last != nil {
		since, isRetry = min(since, last.Timestamp), last.Epoch == kb.Epoch && notBefore(last.Last, kb.First)
	}
	if !isRetry && since >= 0 && kb.Timestamp-since > clocksDiffer.Milliseconds() { // the producer has paused
		return nil, nil
	}
	// Behind the window, an equal message is a new one. Only its timestamp tells when the first was stored.
	if !isRetry && kb.Rule.EndsOnTime() {
		since = max(since, time.Now().Add(-s.cfg.Keys.WindowOf(kb.Rule)).UnixMilli())
	}
	errand := s.errand(kb.Topic, kb.Mine.Partition)
	most := mostRecalled
	if last == nil { // nearly always there is nothing to find
		most /= 16
	}
	var batches [][]byte
	if since >= 0 {
		batches, err = errand.LastBatches(ctx, kb.Mine.ProducerID, time.UnixMilli(since), most)
	}
	if since < 0 || err == nil && isRetry && !reachesBack(batches, kb) { // the timestamps are missing, or mislead
		batches, err = errand.LastBatches(ctx, kb.Mine.ProducerID, time.Time{}, most)
	}
	for _, raw := range batches {
		h, _ := wire.PeekBatch(raw)
		b := keys.Logged{Epoch: h.ProducerEpoch, Next: nextSequence(h.BaseSequence + h.LastOffsetDelta), Offset: h.BaseOffset}
		got, err := s.cfg.Keys.ReadStored(ctx, raw, kb.Rule, &kb.Identity, s.flush)
		if errors.Is(err, keyed.ErrNoSchema) {
			return nil, err
		}
		if b.Records = got.Records; !got.Whole {
			b.Offset = step.UnknownOffset
		}
		all = append(all, b)
	}
	return all, err
}

func (s *Step) noteNotRecalled(kb *keyed.Batch, err error) {
	s.client.Log().Debug("can't read what an idempotent producer has stored", zap.String("topic", kb.Topic), zap.Error(err))
	s.noticeRule(&s.view.Partitions[kb.Index], keysNotRecalled)
}

// noteLoan says if the verdict on a batch makes the broker's sequences lag behind the producer's.
func (s *Step) noteLoan(kb *keyed.Batch) {
	v := &kb.Verdict
	if v.Claim == nil || !s.borrows(kb) || v.Claim.Slot.ProducerID == kb.Producer.ID && v.Claim.Slot.First == kb.First && len(v.Write) == len(kb.Records) {
		return
	}
	s.noticeRule(&s.view.Partitions[kb.Index], keysBindProducer)
	if slices.ContainsFunc(v.Write, func(i int) bool { return kb.Records[i].Mark != kb.Records[i].Key[0] }) {
		s.noticeRule(&s.view.Partitions[kb.Index], keysOutOfStep)
	}
	if kb.Rule.EndsOnTime() && time.Since(time.UnixMilli(kb.Timestamp)) > s.cfg.Keys.WindowOf(kb.Rule) { // see lastBatches
		s.noticeRule(&s.view.Partitions[kb.Index], keysTooOld)
	}
}

// showLoan puts a stored batch on the status page. The page finds other batches in their lanes.
func (s *Step) showLoan(kb *keyed.Batch) {
	at := roster.Line{Owner: s.client.Owner(), Topic: kb.Producer.Topic, Partition: kb.Producer.Partition, How: roster.ByKey}
	s.cfg.Departed.Note(at, roster.Entry{Stored: 1, Used: s.cfg.Clock.At(s.cfg.Clock.Seconds())})
}
