package keying

import (
	"github.com/oncegate/oncegate/dedup"
	"github.com/oncegate/oncegate/dedup/keys"
	"github.com/oncegate/oncegate/internal/wire"
	"github.com/oncegate/oncegate/proxy/keyed"
)

// keyRule returns the rule for a topic, nil if there is none. It allocates nothing.
func (s *Step) keyRule(name []byte, id [16]byte) *keyed.Rule {
	rules := s.cfg.Keys.Rules()
	if len(name) == 0 {
		return rules.Of(s.client.Topics.Name(nil, id))
	}
	return rules.OfName(name)
}

// ruleAtStart returns the rule under which the client of a batch has begun to write to the
// partition. now is the topic's rule. If the client has a producer id, the brokers know either
// its sequences or Oncegate's, and would refuse the others.
func (s *Step) ruleAtStart(part *wire.ProducePartition, now *keyed.Rule) *keyed.Rule {
	k := s.cfg.Keys
	if part.Batch.ProducerID < 0 || !k.RulesChanged() {
		return now
	}
	by := keys.Producer{Topic: s.client.Topics.Handle(part.Topic, part.TopicID), Partition: part.Index, ID: part.Batch.ProducerID}
	first, without := k.FirstRule(by)
	if first != nil {
		return first
	}
	if now.Enforced() && (without || s.cfg.Windows.Knows(&dedup.Key{Topic: by.Topic, Partition: by.Partition, ProducerID: by.ID})) {
		if !without {
			k.BeganWithout(by)
		}
		s.skipKeys(part, keysBeforeTheRule)
		return nil
	}
	return now
}
