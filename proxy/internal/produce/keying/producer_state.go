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
	"github.com/oncegate/oncegate/proxy/internal/produce/ask"
	"github.com/oncegate/oncegate/proxy/internal/produce/step"
	"github.com/oncegate/oncegate/upstream"
)

// producerReader reads from Kafka what a partition has stored of an idempotent producer. That is needed when a batch
// reuses its client's producer id, and an earlier Oncegate process may have written the batches before it.
type producerReader struct {
	cfg    *Config
	client *step.Client
	ask    *ask.Broker
	report *reporter
	flush  func()

	batches    []*keyed.Batch                       // the batches of the current request
	states     map[*keyed.Batch]*keys.ProducerState // the states that were prefetched for some of them
	prefetched set[keys.Producer]                   // each producer's state is prefetched only once
}

// beginRequest sets the batches whose producers may be prefetched.
func (pr *producerReader) beginRequest(batches []*keyed.Batch) { pr.batches = batches }

// endRequest forgets the current request.
func (pr *producerReader) endRequest() {
	pr.batches = nil
	pr.states = nil
}

// forget drops the state that was prefetched for a batch.
func (pr *producerReader) forget(kb *keyed.Batch) { delete(pr.states, kb) }

// readState reads what the partition has stored of a batch's producer, and tells the core.
func (pr *producerReader) readState(kb *keyed.Batch, deadline time.Time) error {
	ctx, cancel := context.WithDeadline(pr.client.Ctx, deadline)
	defer cancel()
	k := pr.cfg.Keys
	version, err := pr.ask.Newest(kmsg.DescribeProducers)
	if err != nil {
		return err
	}
	if version < 0 {
		pr.noticeUnreadState(kb, nil)
		k.NoteProducerState(kb, nil)
		return nil
	}
	pr.client.Conn.Flush()
	// Without a repeat, the state is missing because the producer has written before this process started. Then its
	// other partitions need their state, too.
	if pr.states[kb] == nil && !k.HasKnownIDs(kb) {
		pr.prefetch(ctx, kb, deadline)
	}
	state := pr.states[kb]
	delete(pr.states, kb)
	if state == nil {
		err = pr.ask.LogOf(kb.Index).Run(ctx, func(r *kafkalog.Reader) (err error) {
			state, err = pr.readProducer(ctx, r, kb)
			return err
		})
	}
	var refusal sarama.KError
	switch {
	case err == nil:
	case upstream.MayPass(err), errors.Is(err, keyed.ErrNoSchema), pr.client.Ctx.Err() != nil:
		return errors.Join(err, pr.client.Ctx.Err())
	case state == nil && !errors.As(err, &refusal):
		return err
	default:
		pr.noticeUnreadState(kb, err)
	}
	k.NoteProducerState(kb, state)
	return nil
}

// maxPrefetched is the number of partitions for which a producer's state is read at once. It limits the memory.
const maxPrefetched = 128

// prefetch reads the state of a batch's producer in several partitions at once: those of this batch and of the
// later ones in the request. It keeps only complete states. For the others, readState asks again and handles the
// error.
func (pr *producerReader) prefetch(ctx context.Context, kb *keyed.Batch, deadline time.Time) {
	all := pr.batches
	var selected []*keyed.Batch
	var indexes []int32
	for _, other := range all[max(0, slices.Index(all, kb)):] {
		producer := other.Producer
		needsState := other.ReusesProducerID && other.LookedUp && other.BaseSequence != 0
		isSameProducer := producer.Topic == kb.Producer.Topic && producer.ID == kb.Producer.ID
		if needsState && isSameProducer && !pr.prefetched[producer] && len(selected) < maxPrefetched {
			pr.prefetched.add(producer)
			selected = append(selected, other)
			indexes = append(indexes, producer.Partition)
		}
	}
	if len(selected) < 2 {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, time.Until(deadline)/2)
	defer cancel()
	pr.states = make(map[*keyed.Batch]*keys.ProducerState)
	err := pr.ask.LogOf(kb.Index).Run(ctx, func(r *kafkalog.Reader) error {
		return r.Each(ctx, indexes, func(n int, r *kafkalog.Reader) {
			state, err := pr.readProducer(ctx, r, selected[n])
			if err == nil {
				pr.states[selected[n]] = state
			}
		})
	})
	if err != nil {
		pr.client.Log().Debug("can't read what an idempotent producer has stored; its partitions are read one by one", zap.String("topic", kb.Topic), zap.Error(err))
	}
}

// readProducer asks what the leader knows of a batch's producer, and reads its last batches. If only the reading
// fails, it returns the state with the error.
func (pr *producerReader) readProducer(ctx context.Context, r *kafkalog.Reader, kb *keyed.Batch) (*keys.ProducerState, error) {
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
	state.Batches, err = pr.lastBatches(ctx, r, kb, last)
	return state, err
}

// startsAtOrBefore reports whether a producer's last batches begin at or before its retry kb.
func startsAtOrBefore(batches [][]byte, kb *keyed.Batch) bool {
	if len(batches) == 0 {
		return false
	}
	h, _ := wire.PeekBatch(batches[0])
	return h.ProducerEpoch < kb.Epoch || sequence.AtOrAfter(kb.BaseSequence, h.BaseSequence)
}

// maxSearchBytes is how many bytes at the end of a partition are read in one step to find a producer's batches.
const maxSearchBytes = 64 << 20

// lastBatches reads the producer's batches that may hold the records of its retries. It does so even if
// last is nil: some brokers list only transactional producers.
func (pr *producerReader) lastBatches(ctx context.Context, r *kafkalog.Reader, kb *keyed.Batch, last *kafkalog.Producer) (all []keys.Logged, err error) {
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
		since = max(since, time.Now().Add(-pr.cfg.Keys.WindowOf(kb.Rule)).UnixMilli())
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
		got, err := pr.cfg.Keys.ReadStored(ctx, raw, kb.Rule, &kb.Identity, pr.flush)
		if errors.Is(err, keyed.ErrNoSchema) {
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

func (pr *producerReader) noticeUnreadState(kb *keyed.Batch, err error) {
	pr.client.Log().Debug("can't read what an idempotent producer has stored", zap.String("topic", kb.Topic), zap.Error(err))
	pr.report.noticeBatch(kb, stateUnreadable)
}
