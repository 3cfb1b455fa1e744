package upstream

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/IBM/sarama"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/upstream/internal/logs"
)

// NoteLeaders records the leaders of a watched topic, as a broker has told them to somebody else.
func (c *Cluster) NoteLeaders(topic string, t *kmsg.MetadataResponseTopic) {
	c.watch.setLeaders(topic, leadersOf(t))
}

func leadersOf(t *kmsg.MetadataResponseTopic) map[int32]int32 {
	leaders := make(map[int32]int32, len(t.Partitions))
	for _, p := range t.Partitions {
		leaders[p.Partition] = p.Leader
	}
	return leaders
}

// metadata asks all brokers about topics, and returns the first answer.
func (c *Cluster) metadata(names []string, version int16) (*kmsg.MetadataResponse, error) {
	answer, err := c.askAny(AboutTopics(version, names))
	if err != nil {
		return nil, err
	}
	return answer.(*kmsg.MetadataResponse), nil
}

// searchSlack is how much the clocks of brokers and clients may differ.
const searchSlack = time.Minute

// ErrNotCommitted means that a batch can't be read yet.
var ErrNotCommitted = logs.ErrNotCommitted

// IsTemporary reports whether a search has failed for a reason that ends by itself, as while brokers
// restart. Such a search says nothing, however often it fails.
func IsTemporary(err error) bool { return logs.IsTemporary(err) }

// FindBatch looks for the batch of a producer that begins with a sequence. It returns the batch and
// its base offset, or nil if it is not found. It can read only what all in-sync replicas have; if
// they lag, the error is ErrNotCommitted. It searches from an offset on, or from a time on if the offset
// is negative.
func (c *Cluster) FindBatch(ctx context.Context, topic string, index int32, producerID int64, epoch int16, first int32, from int64, since time.Time) (offset int64, batch []byte, err error) {
	if from < 0 {
		if from, err = c.offsetSince(topic, index, since.Add(-searchSlack)); err != nil {
			return 0, nil, err
		}
	}
	return c.errand(topic, index).FindBatch(ctx, producerID, epoch, first, from, since)
}

// FindBatchBy does the same as FindBatch, but with the rights of somebody else. ask must ask
// the partition's leader.
func FindBatchBy(ctx context.Context, ask Ask, topic string, index int32, producerID int64, epoch int16, first int32, from int64, since time.Time) (offset int64, batch []byte, err error) {
	log := &logs.Reader{Ask: ask, Topic: topic, Index: index}
	if from < 0 {
		if from, err = log.OffsetSince(ctx, since.Add(-searchSlack)); err != nil {
			return 0, nil, err
		}
	}
	return log.Find(ctx, producerID, epoch, first, from)
}

// leaderAddr asks the brokers for the address of a partition's leader. The question often comes
// after a fault, so it goes to another broker each time.
func (c *Cluster) leaderAddr(topic string, index int32) (string, error) {
	return c.askLeaderAddr(another, topic, index)
}

func (c *Cluster) askLeaderAddr(begin whom, topic string, index int32) (addr string, err error) {
	r, err := askSoon(c, begin, func(ctx context.Context, l *link) (*kmsg.MetadataResponse, error) {
		r, err := l.metadata(ctx, AboutTopics(withClusterID, []string{topic}))
		if err == nil && len(r.Brokers) == 0 {
			err = errNoBrokers
		}
		return r, err
	})
	if err == nil {
		addr, err = leaderIn(r, index)
	}
	if err != nil {
		return "", fmt.Errorf("can't find out the leader of %s/%d: %w", topic, index, err)
	}
	return addr, nil
}

// leaderIn returns the address of a partition's leader from an answer about one topic.
func leaderIn(r *kmsg.MetadataResponse, index int32) (string, error) {
	if len(r.Topics) != 1 {
		return "", sarama.ErrIncompleteResponse
	}
	t := &r.Topics[0]
	leader, ok := leadersOf(t)[index]
	if !ok {
		return "", cmp.Or(sarama.KError(t.ErrorCode), sarama.ErrUnknownTopicOrPartition)
	}
	for _, b := range r.Brokers {
		if b.NodeID == leader {
			return addrOf(&b), nil
		}
	}
	return "", sarama.ErrLeaderNotAvailable
}
