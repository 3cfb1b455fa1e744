package upstream

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/IBM/sarama"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/internal/wire"
)

// LastBatch is what a partition's leader knows of a producer's newest batch. Not all in-sync
// replicas may have it yet.
type LastBatch struct {
	Epoch     int16
	Last      int32 // the sequence of its last record
	Timestamp int64 // its newest one, in milliseconds
}

// LastBatch asks about a producer (DescribeProducers, KIP-664, Kafka 2.8; needs READ on the topic).
// It returns nil if the leader knows no batch of it.
func (e Errand) LastBatch(ctx context.Context, producerID int64) (last *LastBatch, err error) {
	req := kmsg.NewPtrDescribeProducersRequest()
	req.Topics = []kmsg.DescribeProducersRequestTopic{{Topic: e.topic, Partitions: []int32{e.index}}}
	err = e.run(ctx, func(log *logReader) error {
		answer, err := log.ask(ctx, req)
		if err != nil {
			return err
		}
		told := answer.(*kmsg.DescribeProducersResponse).Topics
		if len(told) != 1 || len(told[0].Partitions) != 1 {
			return sarama.ErrIncompleteResponse
		}
		if code := told[0].Partitions[0].ErrorCode; code != 0 {
			return sarama.KError(code)
		}
		for _, p := range told[0].Partitions[0].ActiveProducers {
			if p.ProducerID == producerID && p.LastSequence >= 0 {
				last = &LastBatch{int16(p.ProducerEpoch), p.LastSequence, p.LastTimestamp}
			}
		}
		return nil
	})
	if err != nil {
		return nil, fmt.Errorf("can't ask %s/%d about a producer: %w", e.topic, e.index, err)
	}
	return last, nil
}

// Limits of LastBatches.
const (
	lastBatches = 10      // twice as many as a producer has in flight
	lastRecords = 1 << 20 // of the partition; earlier ones are not read
)

// LastBatches returns a producer's last batches, oldest first. It reads the log from the first record
// with a timestamp not before since, up to all that the leader has. If since is the zero time, it
// reads as far back as it may.
func (e Errand) LastBatches(ctx context.Context, producerID int64, since time.Time) (batches [][]byte, err error) {
	brokersTime := false
	read := func(log *logReader) error {
		batches = nil
		end, err := log.offset(ctx, aReplica, newest)
		if err != nil && !IsTemporary(err) { // not every service tells
			end, err = log.offset(ctx, aConsumer, newest)
		}
		if err != nil {
			return err
		}
		var from int64
		if since.IsZero() {
			from, err = log.offset(ctx, aConsumer, oldest)
		} else {
			from, err = log.offsetSince(ctx, since)
		}
		if err != nil {
			return err
		}
		from = max(from, end-lastRecords)
		for paused := 0; from < end; {
			behind, err := log.committed(ctx, from, func(h *wire.BatchHeader, raw []byte) {
				if brokersTime = brokersTime || h.LogAppendTime(); h.ProducerID == producerID && !h.Transactional() {
					batches = append(batches[max(0, len(batches)+1-lastBatches):], raw)
				}
			})
			switch {
			case err != nil:
				return err
			case behind > from:
				from, paused = behind, 0
			case log.end >= end: // compaction has removed the rest
				return nil
			case paused == mostPauses:
				return ErrNotCommitted
			default:
				paused++
				sleep(ctx, searchPause)
			}
		}
		return nil
	}
	if err = e.run(ctx, read); err == nil && brokersTime && !since.IsZero() { // since may be from another clock
		since = since.Add(-searchSlack)
		err = e.run(ctx, read)
	}
	if err != nil {
		return nil, fmt.Errorf("can't read the last batches of a producer in %s/%d: %w", e.topic, e.index, err)
	}
	return batches, nil
}

// MayPass reports whether an errand has failed for a reason that may be gone at the next attempt.
func MayPass(err error) bool {
	return IsTemporary(err) || closed(err) || errors.Is(err, sarama.ErrOffsetOutOfRange)
}
