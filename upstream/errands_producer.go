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
	err = e.run(ctx, func(log *leaderLog) error {
		p, err := log.Producer(ctx, producerID)
		if p != nil && p.LastSequence >= 0 {
			last = &LastBatch{int16(p.ProducerEpoch), p.LastSequence, p.LastTimestamp}
		}
		return err
	})
	if err != nil {
		return nil, fmt.Errorf("can't ask %s/%d about a producer: %w", e.topic, e.index, err)
	}
	return last, nil
}

// MayHaveForgotten reports whether a partition's leader may have forgotten a producer's batch
// that ends with sequence last. That is so if the leader remembers a newer batch, or doesn't
// tell what it remembers (DescribeProducers, KIP-664, Kafka 2.8; needs READ on the topic).
func (c *Cluster) MayHaveForgotten(ctx context.Context, topic string, index int32, producerID int64, epoch int16, last int32) bool {
	var known *kmsg.DescribeProducersResponseTopicPartitionActiveProducer
	err := c.errand(topic, index).runOnce(ctx, func(log *leaderLog) (err error) {
		known, err = log.Producer(ctx, producerID)
		return err
	})
	if err != nil || known == nil {
		return true
	}
	// Sequences wrap. A sequence is newer if it lies less than half of all sequences ahead.
	ahead := uint32(known.LastSequence-last) & (1<<31 - 1)
	return known.ProducerEpoch == int32(epoch) && ahead > 0 && ahead < 1<<30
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
