package keying

import (
	"github.com/oncegate/oncegate/internal/wire"
	"github.com/oncegate/oncegate/proxy/internal/notices"
)

// Why a topic's rule is not applied to any of its records.
var (
	keysNeedALogin = notices.Notice{
		What:   "the keys of a topic's records are not used: the clients log in to the brokers themselves, and Oncegate has no login of its own",
		Remedy: "give Oncegate a user (UPSTREAM_SASL_MECHANISM), and let clients log in to Oncegate (LISTEN_SASL_FILE)", Severe: true,
	}
	keysNeedProducerIDs = notices.Notice{
		What:   "the keys of a topic's records are not used: the brokers give Oncegate no producer ids",
		Remedy: "give Oncegate's user WRITE on the topic; 'oncegate check kafka' says what else is missing", Severe: true,
	}
	keysNeedTopicIDs = notices.Notice{
		What:   "the keys of a topic's records are not used: the brokers give topics no ids",
		Remedy: "use Kafka 2.8 or newer, with inter.broker.protocol.version 2.8 or higher; or remove the rule", Severe: true,
	}
	keysOfCompacted = notices.Notice{
		What:   "the keys of a topic's records are not used: it is compacted, so an equal record may be meant to replace a newer one",
		Remedy: "send an id in a header, and use header:NAME in the rule", Severe: true,
	}
)

// Why it is not applied to some of them.
var (
	keysInTransaction = notices.Notice{
		What:   "a topic's rule is not applied to a client that writes in transactions",
		Remedy: "write to this topic without transactional.id, or let its consumers drop repeats",
	}
	keysUnanswered = notices.Notice{
		What:   "a topic's rule is not applied to a client that wants no answer (acks=0)",
		Remedy: "set acks=all in the client",
	}
	keysBeforeTheRule = notices.Notice{
		What:   "a topic's rule is not applied to an idempotent producer that began to write before the rule was enforced",
		Remedy: "restart the producer",
	}
	keysUnreadable = notices.Notice{
		What:   "a topic's rule is not applied to a batch that is too large to read, or damaged",
		Remedy: "keep the client's batches below 32 MiB before compression, and below 262,144 messages",
	}
	keysMissing = notices.Notice{
		What:   "a topic's rule is not applied to messages that have no key",
		Remedy: "send the header or the record key that the rule names, and not an empty one; the names of headers must match exactly",
	}
)

// noticeRule says why a rule is not applied to a batch. What does not hold for the whole topic is
// said for each client.
func (s *Step) noticeRule(part *wire.ProducePartition, why notices.Notice) {
	if why.Topic = string(part.Topic); why.Topic == "" {
		why.Topic = s.client.Topics.Name(nil, part.TopicID)
	}
	if why.Severe {
		s.client.Notice(why)
	} else {
		s.client.NoticeOnce(why)
	}
}

// skipKeys counts the records of a batch that is stored without a look at its keys, and says why.
func (s *Step) skipKeys(part *wire.ProducePartition, why notices.Notice) {
	s.cfg.Stats.Keyless.Add(uint64(max(0, part.Batch.RecordCount)))
	s.noticeRule(part, why)
}

// countMissing counts the n records of a batch that have no key.
func (s *Step) countMissing(part *wire.ProducePartition, n int) {
	if n > 0 {
		s.cfg.Stats.Keyless.Add(uint64(n))
		s.noticeRule(part, keysMissing)
	}
}

// noticeCounter names a header that looks like a retry counter, on a record whose key is stored.
func (s *Step) noticeCounter(topic, header string) {
	s.client.Notice(notices.Notice{
		What:   "a message counts as a repeat, but has a header that looks like a retry counter; with enforce, it is left out",
		Remedy: "if each attempt is to be stored, add the header to IDEMPOTENCY_DELIVERY_HEADERS, or exclude the topic from the rule",
		Topic:  topic, Detail: header,
	})
}
