package upstream

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/IBM/sarama"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/upstream/internal/dial"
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
	err = e.run(ctx, func(log *leaderLog) error {
		answer, err := log.Ask(ctx, req)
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

// LastBatches returns a producer's last batches, oldest first. It looks back from all that the leader
// has, until it has enough of them. It stops at the first record with a timestamp not before since,
// unless that is the zero time, and when the next step would read more than most bytes.
func (e Errand) LastBatches(ctx context.Context, producerID int64, since time.Time, most int) (batches [][]byte, err error) {
	brokersTime := false
	read := func(log *leaderLog) (err error) {
		batches, brokersTime, err = log.LastBatches(ctx, producerID, since, most)
		return err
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
	return IsTemporary(err) || dial.Closed(err) || errors.Is(err, sarama.ErrOffsetOutOfRange)
}
