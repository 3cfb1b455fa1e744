package logs

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/IBM/sarama"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/dedup/emulate"
	"github.com/oncegate/oncegate/internal/wire"
)

// Limits for searching a log.
const (
	searchReads    = 1024 // of 1 MiB each; a batch beyond that is not found
	searchAttempts = 5    // at the log's end, since the batch may not be on all in-sync replicas yet
	searchPause    = 100 * time.Millisecond
)

// Find looks for the batch of a producer that begins with a sequence, from an offset on. It returns
// the batch and its base offset, or nil if it is not found. It can read only what all in-sync replicas
// have; if they lag, the error is ErrNotCommitted.
func (r *Reader) Find(ctx context.Context, producerID int64, epoch int16, first int32, from int64) (offset int64, batch []byte, err error) {
	end := int64(-1) // of the leader's log, when the search first reached the end of what can be read
	span := Span{From: from, End: ToCommitted, Reads: searchReads, SkipDeleted: true, Until: func() bool { return batch != nil }}
	for attempt := 0; attempt < searchAttempts; {
		before := r.committed
		span.From, err = r.Read(ctx, span, func(h *wire.BatchHeader, raw []byte) {
			if h.ProducerID == producerID && h.ProducerEpoch == epoch && h.BaseSequence == first || IsMarked(h, emulate.Batch{ProducerID: producerID, Epoch: epoch, First: first}) {
				offset, batch = h.BaseOffset, raw
			}
		})
		if errors.Is(err, ErrTooMuch) || errors.Is(err, sarama.ErrOffsetOutOfRange) { // or the log ends before from
			return 0, nil, nil
		}
		if err != nil || batch != nil {
			return offset, batch, err
		}
		if end < 0 {
			if end, err = r.Offset(ctx, AsReplica, Newest); IsTemporary(err) || ctx.Err() != nil { // not every service tells
				return 0, nil, cmp.Or(err, ctx.Err())
			}
		}
		if catchingUp := before < r.committed && r.committed < end; !catchingUp {
			attempt++
		}
		if deadline, ok := ctx.Deadline(); ok && time.Until(deadline) < 2*searchPause {
			break
		}
		if err := sleep(ctx, searchPause); err != nil {
			return 0, nil, err
		}
	}
	if r.committed < end {
		return 0, nil, ErrNotCommitted
	}
	return 0, nil, nil
}

// Glance looks for a batch as Find does, but does not wait for it.
func (r *Reader) Glance(ctx context.Context, producerID int64, epoch int16, first int32, from int64) (offset int64, batch []byte, err error) {
	span := Span{From: from, End: ToCommitted, Reads: searchReads, Until: func() bool { return batch != nil }}
	from, err = r.Read(ctx, span, func(h *wire.BatchHeader, raw []byte) {
		if h.ProducerID == producerID && h.ProducerEpoch == epoch && h.BaseSequence == first {
			offset, batch = h.BaseOffset, raw
		}
	})
	switch {
	case errors.Is(err, sarama.ErrOffsetOutOfRange): // Kafka has deleted these records
		return r.Find(ctx, producerID, epoch, first, from)
	case errors.Is(err, ErrTooMuch):
		return 0, nil, nil
	}
	return offset, batch, err
}

// IsMarked reports whether a stored batch has the mark of b.
func IsMarked(h *wire.BatchHeader, b emulate.Batch) bool {
	epoch, sequence := b.Mark()
	return h.ProducerID < 0 && h.ProducerEpoch == epoch && h.BaseSequence == sequence
}

// Producer returns what the leader knows of a producer, nil for nothing (DescribeProducers, KIP-664,
// Kafka 2.8; needs READ on the topic).
func (r *Reader) Producer(ctx context.Context, id int64) (*kmsg.DescribeProducersResponseTopicPartitionActiveProducer, error) {
	req := kmsg.NewPtrDescribeProducersRequest()
	req.Topics = []kmsg.DescribeProducersRequestTopic{{Topic: r.Topic, Partitions: []int32{r.Index}}}
	answer, err := r.Ask(ctx, req)
	if err != nil {
		return nil, err
	}
	told := answer.(*kmsg.DescribeProducersResponse).Topics
	if len(told) != 1 || len(told[0].Partitions) != 1 {
		return nil, sarama.ErrIncompleteResponse
	}
	if code := told[0].Partitions[0].ErrorCode; code != wire.None {
		return nil, sarama.KError(code)
	}
	for _, p := range told[0].Partitions[0].ActiveProducers {
		if p.ProducerID == id {
			return &p, nil
		}
	}
	return nil, nil
}

// Limits of LastBatches.
const (
	lastBatches = 10 // twice as many as a producer has in flight
	// It reads so many of the partition's last records, and then stepUp times as many each time.
	firstStep = 256
	stepUp    = 4
)

// LastBatches returns a producer's last batches, oldest first. It looks back from all that the leader
// has, until it has enough of them. It stops at the first record with a timestamp not before since,
// unless that is the zero time, and when the next step would read more than most bytes. brokersTime
// reports whether a batch that it has read has the broker's timestamp.
func (r *Reader) LastBatches(ctx context.Context, producerID int64, since time.Time, most int) (batches [][]byte, brokersTime bool, err error) {
	end, err := r.Offset(ctx, AsReplica, Newest)
	if err != nil && !IsTemporary(err) { // not every service tells
		end, err = r.Offset(ctx, AsConsumer, Newest)
	}
	if err != nil {
		return nil, false, err
	}
	var from int64
	if since.IsZero() {
		from, err = r.Start(ctx)
	} else {
		from, err = r.OffsetSince(ctx, since)
	}
	if err != nil || from >= end {
		return nil, false, err
	}
	for step := int64(firstStep); ; step *= stepUp {
		batches = nil
		bytes, hasFirst := 0, false
		_, err := r.Read(ctx, Span{From: max(from, end-step), End: end, Patience: UsualPatience}, func(h *wire.BatchHeader, raw []byte) {
			bytes += len(raw)
			if brokersTime = brokersTime || h.LogAppendTime(); h.ProducerID == producerID && !h.Transactional() {
				batches = append(batches[max(0, len(batches)+1-lastBatches):], raw)
				hasFirst = hasFirst || h.BaseSequence == 0 && h.ProducerEpoch == 0
			}
		})
		if err != nil || end-step <= from || hasFirst || len(batches) == lastBatches || bytes*stepUp > most {
			return batches, brokersTime, err
		}
	}
}
