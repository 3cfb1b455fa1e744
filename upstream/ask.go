package upstream

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/IBM/sarama"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/internal/logs"
	"github.com/oncegate/oncegate/upstream/internal/dial"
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

// Ask sends a request to a broker and returns the answer.
type Ask func(context.Context, kmsg.Request) (kmsg.Response, error)

// ErrNotCommitted means that a batch can't be read yet.
var ErrNotCommitted = logs.ErrNotCommitted

// IsTemporary reports whether a search has failed for a reason that ends by itself, as while brokers
// restart. Such a search says nothing, however often it fails.
func IsTemporary(err error) bool {
	var failed *dial.Error
	if errors.As(err, &failed) && (failed.Step == dial.StepResolve || failed.Step == dial.StepConnect) {
		return true
	}
	return logs.IsTemporary(err)
}

// IsFinal reports whether a broker has refused a question in a way that asking again won't change.
func IsFinal(err error) bool { return logs.IsFinal(err) }

// MayPass reports whether reading a log has failed for a reason that may be gone at the next attempt.
func MayPass(err error) bool {
	return IsTemporary(err) || dial.Closed(err) || errors.Is(err, sarama.ErrOffsetOutOfRange)
}

// HasTopic reports whether a topic is the one with this id. It asks the leader of a partition: another
// broker may not know yet that the topic was deleted and created again.
func (c *Cluster) HasTopic(ctx context.Context, topic string, index int32, id [16]byte) (bool, error) {
	var answer kmsg.Response
	err := c.logOf(topic, index).Run(ctx, func(r *logs.Reader) (err error) {
		answer, err = r.Ask(ctx, AboutTopics(10, []string{topic})) // the first version with topic ids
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

// leaderAddr asks the brokers for the address of a partition's leader. The question often comes
// after a fault, so it goes to another broker each time. The answer renews all known leaders of the topic.
func (c *Cluster) leaderAddr(topic string, index int32) (addr string, err error) {
	r, err := askSoon(c, another, func(ctx context.Context, l *link) (*kmsg.MetadataResponse, error) {
		r, err := l.metadata(ctx, AboutTopics(withClusterID, []string{topic}))
		if err == nil && len(r.Brokers) == 0 {
			err = errNoBrokers
		}
		return r, err
	})
	if err == nil && len(r.Topics) == 1 && r.Topics[0].ErrorCode == 0 {
		c.NoteLeaders(topic, &r.Topics[0])
	}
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
