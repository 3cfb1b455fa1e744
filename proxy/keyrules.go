package proxy

import (
	"fmt"
	"hash/crc32"
	"path"
	"slices"
	"sync"

	"github.com/oncegate/oncegate/dedup"
	"github.com/oncegate/oncegate/dedup/keys"
	"github.com/oncegate/oncegate/internal/records"
	"github.com/oncegate/oncegate/internal/wire"
)

// KeyRule says what makes the records of some topics unique.
type KeyRule struct {
	Topics string // a name, with * for any characters
	By     records.By
	Header string // for records.ByHeader: its exact name
	// Observe only counts the records that would be left out.
	Observe bool
}

// enforced reports whether records are left out.
func (r *KeyRule) enforced() bool { return r != nil && !r.Observe }

// keyRules are the rules that hold at a time. They never change.
type keyRules struct {
	all      []KeyRule
	observes bool   // one of them does
	sum      uint32 // equal rules have equal sums

	mu    sync.RWMutex
	named map[string]*KeyRule // the rules for topics that were asked for
}

func newKeyRules(all []KeyRule) *keyRules {
	r := &keyRules{all: all, observes: slices.ContainsFunc(all, func(r KeyRule) bool { return r.Observe }), named: make(map[string]*KeyRule)}
	if len(all) > 0 {
		r.sum = crc32.ChecksumIEEE(fmt.Append(nil, all))
	}
	return r
}

// of returns the rule for a topic, nil if there is none.
func (r *keyRules) of(topic string) *KeyRule {
	for i := range r.all {
		if ok, _ := path.Match(r.all[i].Topics, topic); ok {
			return &r.all[i]
		}
	}
	return nil
}

// ofName is of for a name that is part of a request. It remembers the names.
func (r *keyRules) ofName(name []byte) *KeyRule {
	r.mu.RLock()
	rule, known := r.named[string(name)]
	r.mu.RUnlock()
	if known {
		return rule
	}
	rule = r.of(string(name))
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(r.named) >= mostNamed { // clients can name topics that don't exist
		clear(r.named)
	}
	r.named[string(name)] = rule
	return rule
}

// mostNamed limits maps whose entries may be lost, such as keyRules.named. A full one is cleared.
const mostNamed = 10_000

// SetKeyRules replaces KeyConfig.Rules, which must not have been nil. A client with a producer
// id keeps to the rule under which it began to write to a partition.
func (p *Proxy) SetKeyRules(rules []KeyRule) {
	p.keys.changed.Store(true)
	p.keys.rules.Store(newKeyRules(rules))
}

// keyRule returns the rule for a topic, nil if there is none. It allocates nothing.
func (s *session) keyRule(name []byte, id [16]byte) *KeyRule {
	rules := s.proxy.keys.rules.Load()
	if len(name) == 0 {
		return rules.of(s.topics.Name(nil, id))
	}
	return rules.ofName(name)
}

// ruleAtStart returns the rule under which the client of a batch has begun to write to the
// partition. now is the topic's rule. If the client has a producer id, the brokers know either
// its sequences or Oncegate's, and would refuse the others.
func (s *requests) ruleAtStart(part *wire.ProducePartition, now *KeyRule) *KeyRule {
	k := s.proxy.keys
	if part.Batch.ProducerID < 0 || !k.changed.Load() {
		return now
	}
	by := keys.Producer{Topic: s.topics.Handle(part.Topic, part.TopicID), Partition: part.Index, ID: part.Batch.ProducerID}
	first, without := k.firstRule(by)
	if first != nil {
		return first
	}
	if now.enforced() && (without || s.proxy.windows.Knows(&dedup.Key{Topic: by.Topic, Partition: by.Partition, ProducerID: by.ID})) {
		if !without {
			k.beganWithout(by)
		}
		s.proxy.stats.Keyless.Add(uint64(part.Batch.RecordCount))
		return nil
	}
	return now
}
