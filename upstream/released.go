package upstream

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/IBM/sarama"

	"github.com/oncegate/oncegate/internal/logs"
	"github.com/oncegate/oncegate/upstream/internal/dial"
)

// These names keep programs working that were written for an earlier release.

// Temporary reports whether a question about a partition that failed with err may be answered later.
// Unlike IsTemporary, it says so for an error that it doesn't know, and not for an unknown topic.
func Temporary(err error) bool {
	return !dial.Closed(err) && !slices.ContainsFunc([]error{
		sarama.ErrUnsupportedVersion, sarama.ErrTopicAuthorizationFailed, sarama.ErrClusterAuthorizationFailed,
		sarama.ErrUnknownTopicOrPartition, sarama.ErrInvalidTopic,
	}, func(lasting error) bool { return errors.Is(err, lasting) })
}

// LeaderAddr asks for the address of a partition's leader.
func (c *Cluster) LeaderAddr(topic string, index int32) (string, error) {
	return c.leaderAddr(topic, index)
}

// OffsetSince asks a partition's leader for the offset of the first record with a timestamp not
// before since. It returns the end of the log if there is none.
func (c *Cluster) OffsetSince(topic string, index int32, since time.Time) (offset int64, err error) {
	err = c.logOf(topic, index).Run(c.life, func(r *logs.Reader) error {
		offset, err = r.OffsetSince(c.life, since)
		return err
	})
	return offset, err
}

// End returns an offset that a partition's next record can't lie before.
func (c *Cluster) End(topic string, index int32) (int64, error) {
	return c.logOf(topic, index).End(c.life)
}

// Append writes a batch with a producer id to a partition's leader, and returns the broker's error code.
// If that is 0, all in-sync replicas have a batch with these sequences at the offset.
func (c *Cluster) Append(ctx context.Context, topic string, index int32, batch []byte) (code int16, offset int64, err error) {
	a, err := c.logOf(topic, index).Append(ctx, batch)
	if err != nil {
		return 0, 0, err
	}
	return a.Answer().ErrorCode, a.Answer().BaseOffset, nil
}

// FindBatch returns the batch of a producer that begins with a sequence, or nil. It searches from an offset
// on, or from a time on if the offset is negative. If the followers lag, the error is ErrNotCommitted.
func (c *Cluster) FindBatch(ctx context.Context, topic string, index int32, producerID int64, epoch int16, first int32, from int64, since time.Time) (offset int64, batch []byte, err error) {
	found, err := c.logOf(topic, index).Find(ctx, logs.Search{ProducerID: producerID, Epoch: epoch, First: first, From: from, Since: since})
	return found.Offset, found.Batch, err
}

// FindBatchBy is FindBatch with the rights of somebody else. ask must ask the partition's leader.
func FindBatchBy(ctx context.Context, ask Ask, topic string, index int32, producerID int64, epoch int16, first int32, from int64, since time.Time) (offset int64, batch []byte, err error) {
	r := logs.Reader{Ask: ask, Topic: topic, Index: index}
	found, err := r.Find(ctx, logs.Search{ProducerID: producerID, Epoch: epoch, First: first, From: from, Since: since})
	return found.Offset, found.Batch, err
}

// MayHaveForgotten reports whether a partition's leader may have forgotten a producer's batch that ends
// with sequence last.
func (c *Cluster) MayHaveForgotten(ctx context.Context, topic string, index int32, producerID int64, epoch int16, last int32) bool {
	return c.logOf(topic, index).MayHaveForgotten(ctx, producerID, epoch, last)
}
