package proxy

import (
	"errors"

	"github.com/IBM/sarama"
	"github.com/twmb/franz-go/pkg/kmsg"
	"go.uber.org/zap"

	"github.com/oncegate/oncegate/dedup/keys"
	"github.com/oncegate/oncegate/internal/records"
	"github.com/oncegate/oncegate/internal/wire"
	"github.com/oncegate/oncegate/proxy/frame"
	"github.com/oncegate/oncegate/proxy/keyed"
)

// readKeys returns the keys of batch i. It returns nil if the batch has none, or if they can't
// be used.
func (s *requests) readKeys(p *pending, i int, topic string, rule *keyed.Rule) (*keyed.Batch, error) {
	part := &s.produce.Partitions[i]
	kb := &keyed.Batch{Index: i, Topic: topic, Rule: rule, Timestamp: part.Batch.BaseTimestamp, TopicID: s.topics.ID(part.Topic, part.TopicID)}
	if kb.TopicID == [16]byte{} { // a topic that was created again would look like the old one
		metadata, err := s.newest(kmsg.Metadata)
		if metadata >= withTopicIDs { // it does not exist, or is so new that the broker does not know it yet
			return nil, sarama.ErrUnknownTopicOrPartition
		}
		if err == nil {
			s.noteKeyless(part, "the brokers give topics no ids, which needs Kafka 2.8")
		}
		return nil, err
	}
	if rule.By == records.ByKey {
		s.flush()
		compacted, err := s.proxy.keys.Compacts(kb.TopicID, func() (bool, error) { return s.proxy.cfg.Cluster.Compacts(topic) })
		if errors.Is(err, sarama.ErrTopicAuthorizationFailed) {
			if _, logged := s.proxy.deniedLogged.LoadOrStore(topic, true); !logged {
				s.log().Error("producers get a retriable error for a topic with keys; Oncegate's user needs DESCRIBE_CONFIGS on the topic", zap.String("topic", topic))
			}
		}
		if err != nil {
			return nil, err
		}
		if compacted {
			s.noteKeyless(part, "it is compacted, so an equal record may be meant to replace a newer one")
			return nil, nil
		}
	}
	kb.Identity = rule.Identity(kb.TopicID)
	kb.Identity.Sequences, kb.Identity.Partition, kb.Identity.Shared = true, part.Index, s.proxy.keys.Store != nil
	raw := s.produce.Records(p.request[frame.LengthPrefix:], i)
	if wire.SumBatch(raw) != part.Batch.CRC { // if records are left out, no broker sees this checksum
		p.batches[i].answerLocally(failure(codeCorruptMessage))
		return nil, nil
	}
	decoded, err := records.Decode(raw)
	if err != nil {
		if part.Batch.ProducerID < 0 {
			s.countKeyless(part)
			return nil, nil // it is too large, or the broker will refuse it
		}
		if part.Batch.RecordCount > records.MaxRecords {
			p.batches[i].answerLocally(failure(codeMessageTooLarge)) // some clients then split it
			return nil, nil
		}
		s.countKeyless(part)
		// It needs a slot all the same, since the brokers know nothing of the client's sequences.
		kb.Records = make([]keys.Record, part.Batch.RecordCount)
		return kb, nil
	}
	if rule.By == records.ByKey {
		kb.Values = decoded.Values(kb.Identity.Scope)
	}
	kb.Timestamp = decoded.Oldest()
	declared := 0
	kb.Records, declared = decoded.Keys(&kb.Identity)
	s.proxy.stats.Keyless.Add(uint64(len(kb.Records) - declared))
	if declared == 0 && part.Batch.ProducerID < 0 {
		return nil, nil // it is stamped like others without a producer id
	}
	return kb, nil
}
