package upstream

import (
	"context"
	"errors"
	"time"

	"github.com/IBM/sarama"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/internal/kafka/kafkalog"
	"github.com/oncegate/oncegate/internal/kafka/wire"
)

// Topics returns the partitions of all topics that Oncegate may see (needs Kafka 2.8). It passes
// their ids to the function set by OnTopics before it returns.
func (c *Cluster) Topics() (map[string][]int32, error) {
	resp, err := c.Ask(AboutTopics(withTopicIDs, nil), false)
	if err != nil {
		return nil, err
	}
	r := resp.(*kmsg.MetadataResponse)
	all := make(map[string][]int32, len(r.Topics))
	for _, t := range r.Topics {
		if t.ErrorCode != 0 || t.Topic == nil || t.IsInternal {
			continue
		}
		c.recordTopic(*t.Topic, &t)
		for _, p := range t.Partitions {
			all[*t.Topic] = append(all[*t.Topic], p.Partition)
		}
	}
	return all, nil
}

// ReadBack reads a partition's log from an offset on, and calls each for every batch below the high
// watermark. If the offset is negative, it starts at the time since. It stops at the log end offset
// that the leader had when ReadBack began. It returns the offset after the last batch, even with an
// error, so that the caller can continue from there.
//
// The high watermark would not do as the end. After a leader has moved, it can lie before acknowledged records.
func (c *Cluster) ReadBack(ctx context.Context, topic string, index int32, from int64, since time.Time, each func(*wire.BatchHeader, []byte)) (next int64, err error) {
	next = from
	err = c.logOf(topic, index).Run(ctx, func(log *kafkalog.Reader) (err error) {
		next, err = readBack(ctx, log, next, since, each)
		return err
	})
	return next, err
}

func readBack(ctx context.Context, log *kafkalog.Reader, from int64, since time.Time, each func(*wire.BatchHeader, []byte)) (next int64, err error) {
	// Soon after a leader change, the high watermark may be lower than before. So ask as a replica.
	end, err := log.Offset(ctx, kafkalog.AsReplica, kafkalog.Newest)
	if err != nil {
		return from, err
	}
	if from < 0 {
		from, err = log.OffsetSince(ctx, since)
		if err != nil {
			return -1, err
		}
	}
	if from >= end {
		return from, nil
	}
	next, err = log.Read(ctx, kafkalog.Span{From: from, End: end, Patience: kafkalog.UsualPatience}, each)
	if errors.Is(err, sarama.ErrOffsetOutOfRange) { // Kafka has deleted these records meanwhile
		return -1, err
	}
	return next, err
}
