package upstream

import (
	"context"
	"fmt"
	"time"

	"github.com/IBM/sarama"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/upstream/internal/dial"
	"github.com/oncegate/oncegate/upstream/internal/logs"
)

// replicasTimeout is the time that the followers get to acknowledge a batch.
const replicasTimeout = 30 * time.Second

// Append writes a batch to a partition, whichever broker leads it now. The batch must have a
// producer id, since it may arrive even if Append fails. It returns the broker's error code.
// If that is 0, all in-sync replicas have a batch with these sequences at the offset. They may
// have got it earlier, with other content.
func (c *Cluster) Append(ctx context.Context, topic string, index int32, batch []byte) (code int16, offset int64, err error) {
	log, err := c.readLog(ctx, topic, index)
	if err != nil {
		return 0, 0, err
	}
	defer log.close()
	ctx, cancel := context.WithTimeout(ctx, replicasTimeout)
	defer cancel()
	req := kmsg.NewPtrProduceRequest()
	req.Version, req.Acks, req.TimeoutMillis = 7, -1, int32(replicasTimeout/time.Millisecond) // the first version with zstd, Kafka 2.1
	one := kmsg.NewProduceRequestTopicPartition()
	one.Partition, one.Records = index, batch
	req.Topics = []kmsg.ProduceRequestTopic{{Topic: topic, Partitions: []kmsg.ProduceRequestTopicPartition{one}}}
	answer, err := dial.RoundTrip(ctx, log.conn, c.cfg.ClientID, req)
	if err != nil {
		return 0, 0, fmt.Errorf("can't write to %s/%d: broker %v: %w", topic, index, log.conn.RemoteAddr(), dial.Reason(err))
	}
	for _, t := range answer.(*kmsg.ProduceResponse).Topics {
		for _, p := range t.Partitions {
			return p.ErrorCode, p.BaseOffset, nil
		}
	}
	return 0, 0, fmt.Errorf("can't write to %s/%d: broker %v did not answer for this partition", topic, index, log.conn.RemoteAddr())
}

// HasTopic reports whether a topic is the one with this id. It asks the leader of a partition: another
// broker may not know yet that the topic was deleted and created again.
func (c *Cluster) HasTopic(ctx context.Context, topic string, index int32, id [16]byte) (bool, error) {
	log, err := c.readLog(ctx, topic, index)
	if err != nil {
		return false, err
	}
	defer log.close()
	answer, err := log.Ask(ctx, AboutTopics(10, []string{topic})) // the first version with topic ids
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
