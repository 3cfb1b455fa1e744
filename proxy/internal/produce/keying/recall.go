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
	"github.com/oncegate/oncegate/internal/kafkalog"
	"github.com/oncegate/oncegate/internal/sequence"
	"github.com/oncegate/oncegate/internal/wire"
	"github.com/oncegate/oncegate/proxy/internal/keyed"
	"github.com/oncegate/oncegate/proxy/internal/produce/step"
	"github.com/oncegate/oncegate/upstream"
)

// recalls is what a connection has read of producers before their batches needed it.
type recalls struct {
	batches []*keyed.Batch                       // those of the current request
	states  map[*keyed.Batch]*keys.ProducerState // for some of them
	sent    set[keys.Producer]                   // each is read ahead only once
}

// end forgets the current request.
func (r *recalls) end() { r.batches, r.states = nil, nil }

// recall finds out what the partition has of a batch's producer. An earlier process may have
// written it.
func (s *Step) recall(kb *keyed.Batch, deadline time.Time) error {
	ctx, cancel := context.WithDeadline(s.client.Ctx, deadline)
	defer cancel()
	k := s.cfg.Keys
	version, err := s.ask.Newest(kmsg.DescribeProducers)
	if err != nil {
		return err
	}
	if version < 0 {
		s.noteNotRecalled(kb, nil)
		k.NoteProducerState(kb, nil)
		return nil
	}
	s.conn.Flush()
	if s.recalls.states[kb] == nil && !k.HasKnownIDs(kb) { // no repeat explains the gap, so other partitions will have one, too
		s.recallAhead(ctx, kb, deadline)
	}
	state := s.recalls.states[kb]
	delete(s.recalls.states, kb)
	if state == nil {
		err = s.ask.LogOf(kb.Index).Run(ctx, func(r *kafkalog.Reader) (err error) {
			state, err = s.readProducer(ctx, r, kb)
			return err
		})
	}
	var refusal sarama.KError
	switch {
	case err == nil:
	case upstream.MayPass(err), errors.Is(err, keyed.ErrNoSchema), s.client.Ctx.Err() != nil:
		return errors.Join(err, s.client.Ctx.Err())
	case state == nil && !errors.As(err, &refusal):
		return err
	default:
		s.noteNotRecalled(kb, err)
	}
	k.NoteProducerState(kb, state)
	return nil
}

// maxRecalledAhead is for how many partitions a producer's state is read at once. It limits the memory.
const maxRecalledAhead = 128

// recallAhead reads the state of a batch's producer in the partitions of the request, from that batch on. It
// keeps only complete states. For the others, recall asks alone and handles the error.
func (s *Step) recallAhead(ctx context.Context, kb *keyed.Batch, deadline time.Time) {
	all := s.recalls.batches
	var some []*keyed.Batch
	var indexes []int32
	for _, other := range all[max(0, slices.Index(all, kb)):] {
		by := other.Producer
		isAlike := other.ReusesClientID && other.LookedUp && other.BaseSequence != 0 && by.Topic == kb.Producer.Topic && by.ID == kb.Producer.ID
		if isAlike && !s.recalls.sent[by] && len(some) < maxRecalledAhead {
			s.recalls.sent.add(by)
			some, indexes = append(some, other), append(indexes, by.Partition)
		}
	}
	if len(some) < 2 {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, time.Until(deadline)/2)
	defer cancel()
	s.recalls.states = make(map[*keyed.Batch]*keys.ProducerState)
	err := s.ask.LogOf(kb.Index).Run(ctx, func(r *kafkalog.Reader) error {
		return r.Each(ctx, indexes, func(n int, r *kafkalog.Reader) {
			if state, err := s.readProducer(ctx, r, some[n]); err == nil {
				s.recalls.states[some[n]] = state
			}
		})
	})
	if err != nil {
		s.client.Log().Debug("can't read what an idempotent producer has stored; its partitions are read one by one", zap.String("topic", kb.Topic), zap.Error(err))
	}
}

// readProducer asks what the leader knows of a batch's producer, and reads its last batches. If only the reading
// fails, it returns the state with the error.
func (s *Step) readProducer(ctx context.Context, r *kafkalog.Reader, kb *keyed.Batch) (*keys.ProducerState, error) {
	last, err := r.Producer(ctx, kb.Producer.ID)
	if err != nil {
		return nil, err
	}
	state := &keys.ProducerState{From: kb.NewSlot.From}
	if last != nil && last.LastSequence >= 0 {
		state.Known, state.Epoch, state.Next = true, int16(last.ProducerEpoch), sequence.Next(last.LastSequence)
	} else {
		last = nil
	}
	state.Batches, err = s.lastBatches(ctx, r, kb, last)
	return state, err
}

// reachesBack reports whether a producer's last batches begin no later than its retry.
func reachesBack(batches [][]byte, kb *keyed.Batch) bool {
	if len(batches) == 0 {
		return false
	}
	h, _ := wire.PeekBatch(batches[0])
	return h.ProducerEpoch < kb.Epoch || sequence.AtOrAfter(kb.BaseSequence, h.BaseSequence)
}

// maxRecalled is how much of a partition's end is read in one step to find a producer's batches, in
// bytes.
const maxRecalled = 64 << 20

// lastBatches reads the producer's batches that may hold the records of its retries. It does so even if
// last is nil: some brokers name only producers with transactions.
func (s *Step) lastBatches(ctx context.Context, r *kafkalog.Reader, kb *keyed.Batch, last *kafkalog.Producer) (all []keys.Logged, err error) {
	since, isRetry := kb.OldestTimestamp, false // as far as the sequences tell
	if last != nil {
		since, isRetry = min(since, last.LastTimestamp), int16(last.ProducerEpoch) == kb.Epoch && sequence.AtOrAfter(last.LastSequence, kb.BaseSequence)
	}
	if !isRetry && since >= 0 && kb.OldestTimestamp-since > kafkalog.ClockSlack.Milliseconds() { // the producer has paused
		return nil, nil
	}
	// Behind the window, an equal message is a new one. Only its timestamp tells when the first was stored.
	if !isRetry && kb.Rule.EndsOnTime() {
		since = max(since, time.Now().Add(-s.cfg.Keys.WindowOf(kb.Rule)).UnixMilli())
	}
	most := maxRecalled
	if last == nil { // nearly always there is nothing to find
		most /= 16
	}
	var batches [][]byte
	if since >= 0 {
		batches, err = r.LastBatches(ctx, kb.NewSlot.ProducerID, time.UnixMilli(since), most)
	}
	if since < 0 || err == nil && isRetry && !reachesBack(batches, kb) { // the timestamps are missing, or mislead
		batches, err = r.LastBatches(ctx, kb.NewSlot.ProducerID, time.Time{}, most)
	}
	for _, raw := range batches {
		h, _ := wire.PeekBatch(raw)
		b := keys.Logged{Epoch: h.ProducerEpoch, Next: sequence.Next(h.BaseSequence + h.LastOffsetDelta), Offset: h.BaseOffset}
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
