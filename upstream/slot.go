package upstream

import (
	"context"
	"fmt"
	"time"

	"github.com/IBM/sarama"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/upstream/internal/logs"
)

// replicasTimeout is the time that the followers get to acknowledge a batch.
const replicasTimeout = 30 * time.Second

// Versions of Produce.
const (
	withZstd         = 7 // Kafka 2.1
	withRecordErrors = 8 // Kafka 2.4
)

// Append writes a batch to a partition, whichever broker leads it now. The batch must have a
// producer id, since it may arrive even if Append fails. It returns the broker's error code.
// If that is 0, all in-sync replicas have a batch with these sequences at the offset. They may
// have got it earlier, with other content.
func (c *Cluster) Append(ctx context.Context, topic string, index int32, batch []byte) (code int16, offset int64, err error) {
	var a Appended
	if err := c.errand(topic, index).runOnce(ctx, func(log *leaderLog) error { return log.append(ctx, withZstd, batch, &a) }); err != nil {
		return 0, 0, fmt.Errorf("can't write to %s/%d: %w", topic, index, err)
	}
	return a.Code, a.Offset, nil
}

// Appended is a broker's answer to a batch.
type Appended struct {
	Code   int16
	Offset int64
	Sent   bool                                // it went out, so it may be stored even if Append has failed
	Resent bool                                // an earlier copy got no answer, so an error does not prove that the batch is not stored
	Whole  *kmsg.ProduceResponseTopicPartition // with all other fields
}

// Append does the same as Cluster.Append.
func (e Errand) Append(ctx context.Context, batch []byte) (a Appended, err error) {
	err = e.run(ctx, func(log *leaderLog) error {
		version, err := log.produceVersion(ctx)
		if err != nil {
			return err
		}
		a.Resent, a.Sent = a.Sent, true
		return log.append(ctx, version, batch, &a)
	})
	if err != nil {
		return a, fmt.Errorf("can't write to %s/%d: %w", e.topic, e.index, err)
	}
	return a, nil
}

// produceVersion returns the version of Produce for the connection.
func (log *leaderLog) produceVersion(ctx context.Context) (int16, error) {
	if log.conn.produce == 0 {
		offered, err := log.Offered(ctx)
		if err != nil {
			return 0, err
		}
		log.conn.produce = min(max(withZstd, offered[kmsg.Produce].MaxVersion), withRecordErrors)
	}
	return log.conn.produce, nil
}

// append sends a batch, and puts the broker's answer into a.
func (log *leaderLog) append(ctx context.Context, version int16, batch []byte, a *Appended) error {
	req := kmsg.NewPtrProduceRequest()
	req.Version, req.Acks, req.TimeoutMillis = version, -1, int32(replicasTimeout/time.Millisecond)
	one := kmsg.NewProduceRequestTopicPartition()
	one.Partition, one.Records = log.Index, batch
	req.Topics = []kmsg.ProduceRequestTopic{{Topic: log.Topic, Partitions: []kmsg.ProduceRequestTopicPartition{one}}}
	answer, err := log.Ask(ctx, req)
	if err != nil {
		return err
	}
	told := answer.(*kmsg.ProduceResponse).Topics
	if len(told) != 1 || len(told[0].Partitions) != 1 {
		return sarama.ErrIncompleteResponse
	}
	a.Whole = &told[0].Partitions[0]
	a.Code, a.Offset = a.Whole.ErrorCode, a.Whole.BaseOffset
	return nil
}

// HasTopic reports whether a topic is the one with this id. It asks the leader of a partition: another
// broker may not know yet that the topic was deleted and created again.
func (c *Cluster) HasTopic(ctx context.Context, topic string, index int32, id [16]byte) (bool, error) {
	var answer kmsg.Response
	err := c.errand(topic, index).runOnce(ctx, func(log *leaderLog) (err error) {
		answer, err = log.Ask(ctx, AboutTopics(10, []string{topic})) // the first version with topic ids
		return err
	})
	if err != nil {
		return false, err
	}
	topics := answer.(*kmsg.MetadataResponse).Topics
	if len(topics) != 1 {
		return false, sarama.ErrIncompleteResponse
	}
	return topics[0].TopicID == id, kerr.ErrorForCode(topics[0].ErrorCode)
}

// End returns the offset of a partition's next record. What is written from now on has this
// offset or a later one.
func (c *Cluster) End(topic string, index int32) (int64, error) {
	offset, err := c.offsetAt(topic, index, logs.Newest)
	if err != nil {
		return 0, fmt.Errorf("can't get the end of %s/%d: %w", topic, index, err)
	}
	return offset, nil
}
