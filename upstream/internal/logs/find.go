package logs

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/IBM/sarama"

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
	for attempt, reads := 0, 0; attempt < searchAttempts; reads++ {
		if reads == searchReads {
			return 0, nil, nil
		}
		before := r.end
		behind, err := r.committed(ctx, from, func(h *wire.BatchHeader, raw []byte) {
			if h.ProducerID == producerID && h.ProducerEpoch == epoch && h.BaseSequence == first || IsMarked(h, emulate.Batch{ProducerID: producerID, Epoch: epoch, First: first}) {
				offset, batch = h.BaseOffset, raw
			}
		})
		if errors.Is(err, sarama.ErrOffsetOutOfRange) {
			start, err := r.Offset(ctx, AsConsumer, Oldest)
			if err != nil || start <= from { // the log ends before this offset
				return 0, nil, err
			}
			from = start // Kafka has deleted the records before it
			continue
		}
		if err != nil || batch != nil {
			return offset, batch, err
		}
		atEnd := behind == from || behind >= r.end // though others may keep writing
		if from = behind; !atEnd {
			continue
		}
		if end < 0 {
			if end, err = r.Offset(ctx, AsReplica, Newest); IsTemporary(err) || ctx.Err() != nil { // not every service tells
				return 0, nil, cmp.Or(err, ctx.Err())
			}
		}
		if catchingUp := before < r.end && r.end < end; !catchingUp {
			attempt++
		}
		if deadline, ok := ctx.Deadline(); ok && time.Until(deadline) < 2*searchPause {
			break
		}
		select {
		case <-time.After(searchPause):
		case <-ctx.Done():
			return 0, nil, ctx.Err()
		}
	}
	if r.end < end {
		return 0, nil, ErrNotCommitted
	}
	return 0, nil, nil
}

// Glance looks for a batch as Find does, but does not wait for it.
func (r *Reader) Glance(ctx context.Context, producerID int64, epoch int16, first int32, from int64) (offset int64, batch []byte, err error) {
	for range searchReads {
		behind, err := r.committed(ctx, from, func(h *wire.BatchHeader, raw []byte) {
			if h.ProducerID == producerID && h.ProducerEpoch == epoch && h.BaseSequence == first {
				offset, batch = h.BaseOffset, raw
			}
		})
		if errors.Is(err, sarama.ErrOffsetOutOfRange) { // Kafka has deleted these records
			return r.Find(ctx, producerID, epoch, first, from)
		}
		if err != nil || batch != nil || behind == from || behind >= r.end {
			return offset, batch, err
		}
		from = behind
	}
	return 0, nil, nil
}

// IsMarked reports whether a stored batch has the mark of b.
func IsMarked(h *wire.BatchHeader, b emulate.Batch) bool {
	epoch, sequence := b.Mark()
	return h.ProducerID < 0 && h.ProducerEpoch == epoch && h.BaseSequence == sequence
}
