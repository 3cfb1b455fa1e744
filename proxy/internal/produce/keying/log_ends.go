package keying

import (
	"errors"
	"fmt"
	"slices"

	"github.com/IBM/sarama"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/internal/kafkalog"
	"github.com/oncegate/oncegate/internal/wire"
	"github.com/oncegate/oncegate/proxy/internal/produce/ask"
	"github.com/oncegate/oncegate/proxy/internal/topics"
)

// maxSetSize is how many entries a set holds. When a set is full, it is emptied.
const maxSetSize = 100_000

// set holds partitions, or the producers in them. The zero value is ready for use.
type set[K comparable] map[K]bool

func (s *set[K]) add(key K) {
	if *s == nil || len(*s) >= maxSetSize {
		*s = make(set[K])
	}
	(*s)[key] = true
}

// logEndOf returns a lower bound for the offset of a partition's next batch.
func (s *Step) logEndOf(topic string, at topics.Partition) (from int64, err error) {
	from, known := s.cfg.Keys.LogEnd(at)
	if known {
		s.report.noticeLostIDs(topic, at, from)
		return from, nil
	}
	s.conn.Flush()
	from, err = s.listEndOffsets(topic, at)
	if err != nil && !s.login.IsPassthrough() && s.client.Ctx.Err() == nil { // another broker may lead the partition
		from, err = s.ask.Log(topic, at.Index).End(s.client.Ctx)
	}
	if s.login.IsPassthrough() && errors.Is(err, sarama.ErrTopicAuthorizationFailed) {
		return 0, ask.Forbidden // a user that may write may also list offsets
	}
	if err == nil {
		s.report.noticeLostIDs(topic, at, from)
		s.cfg.Keys.NoteLogEnd(at, from)
	}
	return from, err
}

// listEndOffsets asks the connection's broker for the end offset of a partition. The same request asks for the
// topic's other partitions on that broker, since some clients send only one partition in each request.
func (s *Step) listEndOffsets(topic string, at topics.Partition) (end int64, err error) {
	indexes := append(s.otherUnknownEnds(topic, at), at.Index)
	resp, err := s.ask.SendIfOffered(kafkalog.ListOffsetsRequest(topic, kafkalog.AsConsumer, kafkalog.Newest, indexes...))
	if err != nil {
		return 0, err
	}
	err = sarama.ErrIncompleteResponse
	for _, t := range resp.(*kmsg.ListOffsetsResponse).Topics {
		for _, p := range t.Partitions {
			partition := topics.Partition{Topic: at.Topic, Index: p.Partition}
			switch {
			case p.ErrorCode != wire.None:
				s.endRefused.add(partition)
				if partition == at {
					err = fmt.Errorf("can't get the end of %s/%d: %w", topic, at.Index, sarama.KError(p.ErrorCode))
				}
			case partition == at:
				end, err = p.Offset, nil
			default:
				s.cfg.Keys.NoteLogEnd(partition, p.Offset)
			}
		}
	}
	return end, err
}

// otherUnknownEnds returns the other partitions that have the same leader as at, and whose end offsets are not known. It
// omits those that the broker has refused. Otherwise each later request would ask for all of them again.
func (s *Step) otherUnknownEnds(topic string, at topics.Partition) (indexes []int32) {
	ownLeader, ok := s.cfg.Cluster.Leader(topic, at.Index)
	if !ok || s.endRefused[at] {
		return nil
	}
	return slices.DeleteFunc(s.ask.LedBy(ownLeader, topic), func(index int32) bool {
		partition := topics.Partition{Topic: at.Topic, Index: index}
		_, known := s.cfg.Keys.LogEnd(partition)
		return known || partition == at || s.endRefused[partition]
	})
}
