package proxy

import (
	"errors"
	"time"

	"github.com/IBM/sarama"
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
// retry can be written into the same slot later, whoever sends it. keyloans.go has an exception.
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
			s.skipKeys(part, keysNeedALogin)
			continue
		}
		if part.Batch.Transactional() { // a record of a transaction that is aborted was never stored
			s.skipKeys(part, keysInTransaction)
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
	if p.unheard {
		p.keyed = all
	}
	if err := s.look(p, all...); err != nil {
		s.log().Debug("can't look up the keys of a request; its batches are looked at one by one", zap.Error(err))
	}
	var shorter map[int][]byte
	for _, kb := range all {
		rest, err := s.storeBatch(p, kb)
		if err != nil || p.batches[kb.Index].answer.ErrorCode != codeNone {
			k.GiveUp(kb)
		}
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
		p.stamps[i].leave()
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
	kb.Borrows, kb.Link = s.borrows(kb), uint64(s.link)
	return kb, nil
}

// storeBatch decides on a batch. If only some of its records have to be written, it returns a
// batch of them. If it leaves the batch as it is, others decide on it.
func (s *requests) storeBatch(p *pending, kb *keyed.Batch) (rest []byte, err error) {
	k, part, b, st, topic := s.proxy.keys, &s.produce.Partitions[kb.Index], &p.batches[kb.Index], &p.stamps[kb.Index], kb.Topic
	deadline := time.Now().Add(s.proxy.cfg.GiveUp)
	written := 0 // records that went into new slots, and were read back
	for sure := false; ; {
		if !kb.Looked {
			err := s.look(p, kb)
			if err == errUnstampable {
				s.skipKeys(part, keysNeedProducerIDs)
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
		switch kb.Lacks {
		case keys.LacksState:
			if err := s.recall(kb, deadline); err != nil {
				return nil, err
			}
			continue
		case keys.LacksSlot:
			kb.Borrows, kb.Looked = false, false
			continue
		}
		s.noteLoan(kb)
		v := &kb.Verdict
		if v.Claim == nil || v.Claim.Slot != kb.Mine || !v.Last {
			st.leave()
		}
		if v.Claim == nil {
			k.Stored(kb)
			s.countLeftOut(kb, max(0, len(kb.Records)-written))
			b.written = written > 0
			a := failure(codeNone)
			a.BaseOffset = v.Offset(part.Index, unknownOffset)
			b.answerLocally(a)
			return nil, nil
		}
		// With acks=0, an old slot is filled at its leader: the client may not know that it has moved.
		if v.Last && v.Claim.Slot.Partition == part.Index && (!p.unheard || v.Claim.Slot == kb.Mine) {
			return s.sendKeyed(p, kb)
		}
		switch refusal, err := s.fillSlot(p, kb, deadline); {
		case err != nil:
			return nil, err
		case refusal == nil:
		case v.Claim.Slot.Partition == part.Index:
			b.answerLocally(*refusal)
			return nil, nil
		case isRefusedEverywhere(refusal.ErrorCode):
			refusal.LogStartOffset = unknownOffset // it is that of another partition
			b.answerLocally(*refusal)
			return nil, nil
		default:
			return nil, sarama.KError(refusal.ErrorCode)
		}
		if v.Claim == kb.Made {
			written += len(v.Write)
		}
		kb.Looked = k.Store != nil && kb.Continues()
	}
}

// sendKeyed puts the records that have to be written into the slot of their claim, and makes
// them a part of the client's request.
func (s *requests) sendKeyed(p *pending, kb *keyed.Batch) (rest []byte, err error) {
	v, st := &kb.Verdict, &p.stamps[kb.Index]
	st.keyed = kb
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
	kb.Uses(slot)
	p.batches[kb.Index].fate = fateKeyed
	return rest, nil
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
