package proxy

import (
	"errors"
	"time"

	"github.com/IBM/sarama"
	"github.com/cespare/xxhash/v2"
	"github.com/twmb/franz-go/pkg/kmsg"
	"go.uber.org/zap"

	"github.com/oncegate/oncegate/dedup"
	"github.com/oncegate/oncegate/dedup/keys"
	"github.com/oncegate/oncegate/dedup/stamp"
	"github.com/oncegate/oncegate/internal/records"
	"github.com/oncegate/oncegate/internal/wire"
	"github.com/oncegate/oncegate/proxy/frame"
	"github.com/oncegate/oncegate/proxy/keyed"
)

// storeByKey handles the batches of topics that have a keyed.Rule. It leaves out the records whose
// keys are stored. The others get a producer id of Oncegate's, also if the client has one. So a
// retry can be written into the same slot later, whoever sends it.
func (s *requests) storeByKey(p *pending) error {
	k := s.proxy.keys
	if k == nil {
		return nil
	}
	var all []*keyed.Batch
	for i := range s.produce.Partitions {
		part := &s.produce.Partitions[i]
		if part.Problem != wire.BatchOK || part.Batch.Control() {
			continue // the broker will refuse it
		}
		if code := s.learnName(part); code != codeNone {
			p.batches[i].answerLocally(failure(code))
			s.checkOrder(i, &keyed.Batch{}) // the topic may have a rule; then those behind it must fail as well
			continue
		}
		rule := s.ruleAtStart(part, s.keyRule(part.Topic, part.TopicID))
		if !rule.Enforced() {
			continue
		}
		topic := s.topics.Name(part.Topic, part.TopicID)
		if s.saslSeen.Load() {
			s.noteKeyless(part, "the clients log in to the brokers themselves, and Oncegate has no login of its own (UPSTREAM_SASL_MECHANISM)")
			continue
		}
		if part.Batch.Transactional() { // a record of a transaction that is aborted was never stored
			s.countKeyless(part)
			continue
		}
		if k.IsUnread(topic) {
			p.batches[i].answerLocally(failure(codeNotEnoughReplicas))
			s.checkOrder(i, &keyed.Batch{Rule: rule})
			continue
		}
		p.haveStamps()
		kb, err := s.openBatch(p, i, topic, rule)
		if err := s.decided(p, i, rule, err); err != nil {
			return err
		}
		if kb != nil { // otherwise the batch may still be recognised as a retry
			s.replaceValues(p.request, i)
			all = append(all, kb)
		}
	}
	if len(all) == 0 {
		return nil
	}
	if err := s.look(p, all...); err != nil {
		s.log().Debug("can't look up the keys of a request; its batches are looked at one by one", zap.Error(err))
	}
	var shorter map[int][]byte
	for _, kb := range all {
		rest, err := s.storeBatch(p, kb)
		if err := s.decided(p, kb.Index, kb.Rule, err); err != nil {
			return err
		}
		if rest != nil {
			if shorter == nil {
				shorter = make(map[int][]byte)
			}
			shorter[kb.Index] = rest
		}
	}
	if shorter == nil {
		return nil
	}
	return s.replaceRecords(p, shorter)
}

// keyedRecordBytes is the memory that a record with a key takes while it is in flight.
const keyedRecordBytes = 128

// memoryForKeys returns the memory that storeByKey needs for the request, in bytes. The request's
// size says nothing of that: a few compressed kilobytes can hold many thousand records.
func (s *requests) memoryForKeys() (need int64) {
	if s.proxy.keys == nil {
		return 0
	}
	mayHaveKeys, of := false, -1
	for i := range s.produce.Partitions {
		part := &s.produce.Partitions[i]
		if part.TopicIndex != of {
			unnamed := len(part.Topic) == 0 && s.topics.Name(nil, part.TopicID) == ""
			mayHaveKeys, of = unnamed || s.keyRule(part.Topic, part.TopicID).Enforced(), part.TopicIndex
		}
		if n := part.Batch.RecordCount; mayHaveKeys && part.Problem == wire.BatchOK && n <= records.MaxRecords {
			need += int64(n) * keyedRecordBytes
		}
	}
	return need
}

// decided is called after a step of the decision on batch i. If the step has failed, the client
// gets a retriable error for the batch.
func (s *requests) decided(p *pending, i int, rule *keyed.Rule, err error) error {
	if err != nil {
		if s.ctx.Err() != nil {
			return err
		}
		s.log().Debug("can't find out what became of some records; the client gets a retriable error", zap.String("topic", s.topics.Name(s.produce.Partitions[i].Topic, s.produce.Partitions[i].TopicID)), zap.Error(err))
		p.stamps[i].turn.Spoil() // keys may be pending in its slot
		p.stamps[i] = stamped{}
		code := int16(codeRequestTimedOut)
		if errors.Is(err, sarama.ErrUnknownTopicOrPartition) || errors.Is(err, errNoTopic) { // then clients ask for the topic again
			code = dedup.CodeUnknownTopicOrPartition
		}
		p.batches[i].answerLocally(failure(code))
	}
	if b := &p.batches[i]; b.fate == fateLocal && b.answer.ErrorCode != codeNone {
		// Those behind it must fail as well, even if it was the producer's first.
		s.checkOrder(i, &keyed.Batch{Rule: rule})
	}
	return nil
}

// learnName makes sure that the name of a batch's topic is known, if the client uses only the
// id. Otherwise nobody could say whether the topic has a rule. If there is no such topic,
// learnName returns the error that a broker would give.
func (s *requests) learnName(part *wire.ProducePartition) (code int16) {
	if len(part.Topic) > 0 || s.saslSeen.Load() {
		return codeNone
	}
	switch name, err := s.nameOf(part); {
	case name != "":
		return codeNone
	case err != nil:
		return codeNotLeader // the client will ask for the topic again, and then Oncegate learns its name
	}
	return dedup.CodeUnknownTopicID
}

// openBatch reads the keys of batch i, and waits until it is the batch's turn. It returns nil if
// the batch needs no slot of its own.
func (s *requests) openBatch(p *pending, i int, topic string, rule *keyed.Rule) (*keyed.Batch, error) {
	kb, err := s.readKeys(p, i, topic, rule)
	if kb == nil || err != nil {
		return nil, err
	}
	code, err := s.inOrder(i, kb)
	if code != codeNone {
		p.batches[i].answerLocally(failure(code))
	}
	if code != codeNone || err != nil {
		return nil, err
	}
	return kb, nil
}

// storeBatch decides on a batch. If only some of its records have to be written, it returns a
// batch of them. If it leaves the batch as it is, others decide on it.
func (s *requests) storeBatch(p *pending, kb *keyed.Batch) (rest []byte, err error) {
	k, part, b, st, topic := s.proxy.keys, &s.produce.Partitions[kb.Index], &p.batches[kb.Index], &p.stamps[kb.Index], kb.Topic
	deadline := time.Now().Add(s.proxy.cfg.GiveUp)
	for sure := false; ; {
		if !kb.Looked {
			err := s.look(p, kb)
			if err == errUnstampable {
				s.noteKeyless(part, "the brokers give Oncegate no producer ids")
				k.Forget(kb) // the broker checks the client's own sequences
				return nil, nil
			}
			if err != nil {
				return nil, err
			}
		}
		if !sure && k.Knows(kb) {
			// A batch of nothing but known records never reaches a broker. So nobody else would
			// notice that the topic was deleted and created again.
			s.flush()
			if err := s.askTopics(topic); err != nil {
				return nil, err
			}
			switch now := s.topics.ID([]byte(topic), [16]byte{}); {
			case now == kb.TopicID:
				sure = true
			case part.TopicID == kb.TopicID: // the client means the old topic, and the broker will tell it
				st.leave()
				return nil, nil
			default:
				st.leave()
				if kb, err = s.openBatch(p, kb.Index, topic, kb.Rule); kb == nil || err != nil {
					return nil, err
				}
				continue
			}
		}
		kb.Verdict = k.Submit(kb, s.isForgotten)
		v := &kb.Verdict
		if v.Claim == nil || v.Claim.Slot != kb.Mine || !v.Last {
			st.leave()
		}
		if v.Claim == nil {
			k.Stored(kb)
			s.countLeftOut(kb, len(kb.Records))
			a := failure(codeNone)
			a.BaseOffset = v.Offset(part.Index, unknownOffset)
			b.answerLocally(a)
			return nil, nil
		}
		if v.Last && v.Claim.Slot.Partition == part.Index {
			return s.sendKeyed(p, kb)
		}
		switch code, err := s.fillSlot(p, kb, deadline); {
		case err != nil:
			return nil, err
		case code != codeNone && v.Claim.Slot.Partition == part.Index, isRefusedEverywhere(code):
			b.answerLocally(failure(code))
			return nil, nil
		case code != codeNone:
			return nil, sarama.KError(code)
		}
		kb.Looked = k.Store != nil && kb.Continues()
	}
}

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
	kb.Identity = records.Identity{By: rule.By, Header: rule.Header, Scope: string(kb.TopicID[:]), Sequences: true, Partition: part.Index, Shared: s.proxy.keys.Store != nil}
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

// sendKeyed puts the records that have to be written into the slot of their claim, and makes
// them a part of the client's request.
func (s *requests) sendKeyed(p *pending, kb *keyed.Batch) (rest []byte, err error) {
	v, st := &kb.Verdict, &p.stamps[kb.Index]
	some := s.produce.Records(p.request[frame.LengthPrefix:], kb.Index)
	if left := len(kb.Records) - len(v.Write); left > 0 {
		if some, err = kb.ToWrite(some); err != nil {
			return nil, err
		}
		rest = some
		s.countLeftOut(kb, left)
		s.proxy.stats.PartlyLeftOut.Add(1)
		s.proxy.stats.Clients.Retried(s.name())
	}
	slot := v.Claim.Slot
	st.Slot = stamp.Slot{ProducerID: slot.ProducerID, Epoch: slot.Epoch, First: slot.First}
	st.seal(some, int32(len(v.Write)))
	st.keyed, p.batches[kb.Index].fate = kb, fateKeyed
	return rest, nil
}

// countLeftOut counts the records of a batch that are left out.
func (s *requests) countLeftOut(kb *keyed.Batch, n int) {
	s.proxy.stats.KeysLeftOut.Add(uint64(n))
	changed := kb.Verdict.Changed
	if s.proxy.stats.KeysChanged.Add(uint64(changed)); changed > 0 && s.proxy.changedLogged.first(int64(xxhash.Sum64String(s.name()))) {
		s.log().Warn("a client sends new content under keys that are stored already; these messages are left out", zap.String("topic", kb.Topic), zap.Int("records", changed))
	}
}

// hasKeys reports whether a batch of p has records with keys.
func (p *pending) hasKeys() bool {
	for i := range p.batches {
		if p.batches[i].fate == fateKeyed {
			return true
		}
	}
	return false
}

// noteKeyless counts the records of a batch that are not stored by their keys. It logs why, once for
// each topic.
func (s *requests) noteKeyless(part *wire.ProducePartition, why string) {
	s.countKeyless(part)
	topic := s.topics.Name(part.Topic, part.TopicID)
	if _, logged := s.proxy.keylessLogged.LoadOrStore(topic, true); !logged {
		s.log().Error("the keys of a topic's records are not used: "+why, zap.String("topic", topic))
	}
}

// countKeyless counts the records of a batch that is stored without a look at its keys.
func (s *session) countKeyless(part *wire.ProducePartition) {
	s.proxy.stats.Keyless.Add(uint64(max(0, part.Batch.RecordCount)))
}
