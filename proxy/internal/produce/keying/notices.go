package keying

import (
	"github.com/oncegate/oncegate/internal/identity"
	"github.com/oncegate/oncegate/internal/records"
	"github.com/oncegate/oncegate/internal/wire"
	"github.com/oncegate/oncegate/proxy/internal/keyed"
	"github.com/oncegate/oncegate/proxy/internal/notices"
	"github.com/oncegate/oncegate/proxy/internal/produce/step"
	"github.com/oncegate/oncegate/proxy/stats"
)

// Why a topic's rule is not applied to any of its records.
var (
	keysNeedThePolicy = notices.Notice{
		What:   "the ids of a topic's messages are not used: a client's user may not ask whether the topic is compacted",
		Remedy: "give the clients' users DESCRIBE_CONFIGS on the topic and restart the clients, or use header:NAME in the rule", Severe: true,
	}
	keysNeedProducerIDs = notices.Notice{
		What:   "the ids of a topic's messages are not used: the brokers give Oncegate no producer ids",
		Remedy: "give the user that the brokers see WRITE on the topic; 'oncegate check kafka' says what else is missing", Severe: true,
	}
	keysNeedTopicIDs = notices.Notice{
		What:   "the ids of a topic's messages are not used: the brokers give topics no ids",
		Remedy: "use Kafka 2.8 or newer, with inter.broker.protocol.version 2.8 or higher; or remove the rule", Severe: true,
	}
	keysOfCompacted = notices.Notice{
		What:   "the ids of a topic's messages are not used: it is compacted, so an equal record may be meant to replace a newer one",
		Remedy: "send an id in a header, and use header:NAME in the rule; if each message has a record key of its own, add compacted=enforce", Severe: true,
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
	keysUnchecked = notices.Notice{
		What:   "a client's messages were stored without a check of their ids, since the shared store was down; repeats among them are stored twice",
		Remedy: "repair the store; with IDEMPOTENCY_STORE_DOWN=reject, producers wait for it instead",
	}
	keysObserved = notices.Notice{
		What:   "messages came again whose ids are stored already; with enforce, Oncegate would leave them out",
		Remedy: "if they are repeats, change observe to enforce; 'oncegate check kafka' says whether they differ",
		Mild:   true,
	}
	keysUnreadable = notices.Notice{
		What:   "a topic's rule is not applied to a batch that is too large to read, or damaged",
		Remedy: "keep the client's batches below 32 MiB before compression, and below 262,144 messages",
	}
	keysMissing = notices.Notice{What: "a topic's rule is not applied to messages that have no id"}
)

// Why a rule is probably wrong.
var (
	ruleFindsNoIDs = notices.Notice{What: "most records of a rule have no id, so the rule does not protect them"}
	ruleRejectsAll = notices.Notice{What: "most records of a rule have no id, so the rule rejects them"}

	// Oncegate keeps only a digest of the first copy, so it can't tell a new time from another message.
	conflictsDropped = notices.Notice{
		What: "many records of a rule have a known id but other content, and are dropped",
		Remedy: "if they are repeats that only have a new time or schema, all is well. " + findID +
			", dead-letter=TOPIC to keep them elsewhere, or conflict=reject to give their producers an error",
	}
	conflictsObserved = notices.Notice{
		What:   "many records of a rule have a known id but other content, and enforce would not store them",
		Remedy: "'oncegate check kafka' names the fields in which they differ: " + conflictsDropped.Remedy,
	}
	conflictsRejected = notices.Notice{
		What:   "many records of a rule have a known id but other content, and are rejected",
		Remedy: "if they are repeats that only have a new time or schema, remove conflict=reject. " + findID,
	}
)

const findID = "If they are different messages, find a unique id with 'oncegate audit --suggest'; or add +content to the identity to store such records"

const orCorrect = "; or correct the rule: 'oncegate check kafka' lists the names in the records, and 'oncegate audit --suggest' finds their id"

// remedyFor says what to do about records without an id.
func remedyFor(why identity.Why) string {
	if remedy := why.Remedy(); remedy != "" {
		return remedy
	}
	switch why {
	case identity.Missing:
		return "send that part in every message (names must match exactly)" + orCorrect
	case identity.NoValue, identity.Unreadable:
		return "send values in the format that the rule names" + orCorrect
	case identity.Ambiguous:
		return "send each name on the id's path only once in a value" + orCorrect
	case identity.TooLarge:
		return "send smaller or flatter values, or send the id in a header and use header:NAME in the rule"
	case identity.UnknownSchema:
		return "set SCHEMA_REGISTRY_URL to the registry that the producers use" + orCorrect
	}
	return "give that part a value in every message" + orCorrect
}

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

// noteLacking is told which records of a batch have no id, before an enforced rule decides on it.
func (s counting) noteLacking(p *step.Request, kb *keyed.Batch, lacking []records.Lacking) {
	part := &s.view.Partitions[kb.Index]
	kb.WithoutID = lacking
	s.Groups().countKeyless(p, kb.Index, len(lacking))
	s.noticeLacking(part, kb.Rule, lacking)
	switch {
	case len(lacking) < len(kb.Records) || part.Batch.ProducerID >= 0: // it gets a slot
	case p.Acks0:
		s.countWithoutIDs(part, kb.Rule, step.UnknownOffset)
	default:
		p.Batches[kb.Index].NoIDs = kb.Rule
	}
}

// noticeLacking says why records of a batch have no id, and warns if most of the rule's records have none.
// It is told of every batch. Tombstones don't count: few can have an id.
func (s counting) noticeLacking(part *wire.ProducePartition, rule *keyed.Rule, lacking []records.Lacking) {
	var lack identity.Lack
	without := 0
	for i := range lacking {
		if !lacking[i].Tombstone {
			lack, without = lacking[i].Lack, without+1
		}
	}
	with := max(0, int(part.Batch.RecordCount)-len(lacking))
	detail, most := s.cfg.Stats.Rules.Of(rule.Name()).SawIDs(with, without, stats.Lack{Part: lack.Part, Why: lack.Why.String()})
	var n notices.Notice
	switch rejects := rule.Enforced() && rule.RejectMissing; {
	case without == 0, rejects && !most: // the client gets an error
		return
	case rejects:
		n = ruleRejectsAll
	case most:
		n = ruleFindsNoIDs
	default:
		n = keysMissing
		n.Client = s.client.Name()
	}
	n.Topic, n.Detail, n.Remedy = s.topicOf(part), detail, remedyFor(lack.Why)
	s.client.Notice(n)
}

// noticeConflicts warns that many records of a rule conflict.
func (s counting) noticeConflicts(topic string, rule *keyed.Rule, name string) {
	n := conflictsDropped
	if rule.Observe {
		n = conflictsObserved
	} else if rule.RejectConflicts {
		n = conflictsRejected
	}
	n.Topic, n.Detail = topic, name
	s.client.Notice(n)
}

// noticeCounter names a header that looks like a retry counter, on a record whose key is stored.
func (s *Step) noticeCounter(topic, header string) {
	s.client.Notice(notices.Notice{
		What:   "a message counts as a repeat, but has a header that looks like a retry counter; with enforce, it is left out",
		Remedy: "if each attempt is to be stored, add the header to IDEMPOTENCY_DELIVERY_HEADERS, or exclude the topic from the rule",
		Topic:  topic, Detail: header,
	})
}
