package keyed

import (
	"fmt"
	"hash/crc32"
	"path"
	"slices"
	"sync"
	"time"

	"github.com/oncegate/oncegate/internal/records"
)

// Rule says what makes the records of some topics unique.
type Rule struct {
	Topics string // a name, with * for any characters
	By     records.By
	Header string // for records.ByHeader: its exact name
	// Observe only counts the records that would be left out.
	Observe bool
}

// Enforced reports whether records are left out.
func (r *Rule) Enforced() bool { return r != nil && !r.Observe }

// Rules are the rules that hold at a time. They never change.
type Rules struct {
	all      []Rule
	observes bool   // one of them does
	sum      uint32 // equal rules with equal windows have equal sums

	mu    sync.RWMutex
	named map[string]*Rule // the rules for topics that were asked for
}

func newRules(all []Rule, window time.Duration) *Rules {
	r := &Rules{all: all, observes: slices.ContainsFunc(all, func(r Rule) bool { return r.Observe }), named: make(map[string]*Rule)}
	if len(all) > 0 {
		r.sum = crc32.ChecksumIEEE(fmt.Append(nil, all, window))
	}
	return r
}

// Observes reports whether one of the rules only observes.
func (r *Rules) Observes() bool { return r.observes }

// Of returns the rule for a topic, nil if there is none.
func (r *Rules) Of(topic string) *Rule {
	for i := range r.all {
		if ok, _ := path.Match(r.all[i].Topics, topic); ok {
			return &r.all[i]
		}
	}
	return nil
}

// OfName is like Of, for a name that is part of a request. It remembers the names.
func (r *Rules) OfName(name []byte) *Rule {
	r.mu.RLock()
	rule, known := r.named[string(name)]
	r.mu.RUnlock()
	if known {
		return rule
	}
	rule = r.Of(string(name))
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(r.named) >= mostNamed { // clients can name topics that don't exist
		clear(r.named)
	}
	r.named[string(name)] = rule
	return rule
}

// mostNamed limits maps whose entries may be lost, such as Rules.named. A full one is cleared.
const mostNamed = 10_000

// SetRules replaces the rules that hold.
func (k *Keys) SetRules(all []Rule) {
	k.changed.Store(true)
	k.rules.Store(newRules(all, k.Window))
}

// Rules returns the rules that hold now.
func (k *Keys) Rules() *Rules { return k.rules.Load() }

// RulesChanged reports whether SetRules was ever called.
func (k *Keys) RulesChanged() bool { return k.changed.Load() }
