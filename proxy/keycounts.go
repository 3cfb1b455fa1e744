package proxy

import (
	"github.com/cespare/xxhash/v2"
	"go.uber.org/zap"

	"github.com/oncegate/oncegate/internal/records"
	"github.com/oncegate/oncegate/internal/wire"
	"github.com/oncegate/oncegate/proxy/frame"
	"github.com/oncegate/oncegate/proxy/keyed"
)

// countLeftOut counts the records of a batch that are left out.
func (s *requests) countLeftOut(kb *keyed.Batch, n int) {
	s.proxy.stats.KeysLeftOut.Add(uint64(n))
	changed := kb.Verdict.Changed
	if s.proxy.stats.KeysChanged.Add(uint64(changed)); changed > 0 && s.proxy.changedLogged.first(int64(xxhash.Sum64String(s.name()))) {
		s.log().Warn("a client sends new content under keys that are stored already; these messages are left out", zap.String("topic", kb.Topic), zap.Int("records", changed))
	}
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

// countRepeats counts the records that keyed.Rule.Observe is about: those whose keys were stored
// before. r is the broker's answer to p.
func (s *answers) countRepeats(p *pending, r *wire.ProduceResponse) {
	k := s.proxy.keys
	if k == nil || !k.Rules().Observes() || s.asked.Peek(p.request[frame.LengthPrefix:]) != nil {
		return
	}
	for j := range r.Partitions {
		told := &r.Partitions[j]
		i := s.askedIndex(told, j)
		if i < 0 || told.ErrorCode != codeNone || told.BaseOffset < 0 {
			continue
		}
		rule := s.keyRule(told.Topic, told.TopicID)
		if rule == nil || !rule.Observe {
			continue
		}
		decoded, err := records.Decode(s.asked.Records(p.request[frame.LengthPrefix:], i))
		if part := &s.asked.Partitions[i]; err != nil || part.Batch.Transactional() { // enforce stores it as usual
			s.countKeyless(part)
			continue
		}
		identity := rule.Identity(s.topics.ID(told.Topic, told.TopicID))
		all, declared := decoded.Keys(&identity)
		s.proxy.stats.Keyless.Add(uint64(len(all) - declared))
		if again := k.See(all, told.Index, told.BaseOffset); again > 0 {
			s.proxy.stats.KeysRepeated.Add(uint64(again))
			topic := s.topics.Name(told.Topic, told.TopicID)
			if _, logged := s.proxy.repeatsLogged.LoadOrStore(topic, true); !logged {
				s.log().Info("records came again whose keys are stored already; with enforce, Oncegate would leave them out", zap.String("topic", topic), zap.Int("records", again))
			}
		}
	}
}

// countOtherValues counts the records of a stored batch whose record key had another value before.
// They are new messages. But then the record key is not an id, and the user should know.
func (s *session) countOtherValues(kb *keyed.Batch) {
	if kb.Values == nil {
		return
	}
	n := s.proxy.keys.OtherValues(kb)
	s.proxy.stats.OtherValues.Add(uint64(n))
	if n > 0 && s.proxy.valuesLogged.first(int64(xxhash.Sum64String(s.name()))) {
		s.log().Warn("a client sends other values under record keys that are stored already; these messages are stored, too", zap.String("topic", kb.Topic), zap.Int("records", n))
	}
}
