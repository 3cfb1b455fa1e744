package upstream

import (
	"errors"
	"slices"
	"time"

	"github.com/IBM/sarama"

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
	return c.offsetSince(topic, index, since)
}
