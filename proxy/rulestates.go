package proxy

import (
	"github.com/oncegate/oncegate/proxy/internal/keyed"
	"github.com/oncegate/oncegate/proxy/stats"
)

// RuleState is what is known of a rule for idempotency keys.
type RuleState struct {
	Name string // its topics and its identity
	keyed.RuleStats
	stats.Tally
	Doubts stats.Doubts
}

// RuleStates returns the rules that hold now, in their order. Of several with one name, it returns the
// first, since the others never apply.
func (p *Proxy) RuleStates() (all []RuleState) {
	named := make(map[string]bool)
	for _, is := range p.keys.RuleStats() {
		counts := p.stats.Rules.Of(is.Rule.Name())
		if !named[counts.Name] {
			tally, doubts := counts.Read()
			named[counts.Name], all = true, append(all, RuleState{counts.Name, is, tally, doubts})
		}
	}
	return all
}

// keepCounts forgets the counts of all other rules.
func (p *Proxy) keepCounts(rules []keyed.Rule) {
	names := make([]stats.RuleName, len(rules))
	for i := range rules {
		names[i] = rules[i].Name()
	}
	p.stats.Rules.Keep(names)
}
