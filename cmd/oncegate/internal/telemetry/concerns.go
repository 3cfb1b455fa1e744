package telemetry

import (
	"cmp"

	"github.com/oncegate/oncegate/internal/counts"
	"github.com/oncegate/oncegate/internal/match"
	"github.com/oncegate/oncegate/proxy"
)

// writer is a client that writes to a topic. An empty name stands for all.
type writer struct{ clientID, topic string }

// concerns finds the notices about a writer, even if a notice had no room to list that writer.
type concerns struct {
	listed   map[writer]string
	full     []string // the notices that concern more than they list
	unlisted *counts.Unlisted
}

// concernsOf indexes the proxy's notices. It includes a notice only if matters returns true for its
// text.
func concernsOf(p *proxy.Proxy, matters func(what string) bool) concerns {
	c := concerns{listed: make(map[writer]string), unlisted: &counts.Of(p.Stats()).Unlisted}
	for _, n := range p.Notices() {
		if !matters(n.What) {
			continue
		}
		c.listed[writer{n.ClientID, n.Topic}] = n.What
		if n.More {
			c.full = append(c.full, n.What)
		}
	}
	return c
}

// about returns the text of the newest notice about w, or "" if there is none.
func (c concerns) about(w writer) string {
	if w == (writer{}) {
		return ""
	}
	for _, what := range c.full {
		if c.unlisted.Has(counts.Concern{What: what, Client: w.clientID, Topic: w.topic}) {
			return what
		}
	}
	return c.listed[w]
}

// aboutRuleOf returns the text of the newest notice about the rule that applies to a topic, or "" if there
// is none. Such a notice names all topics of the rule, perhaps by a pattern.
func (c concerns) aboutRuleOf(topic string, rules []proxy.RuleState) string {
	if topic == "" {
		return ""
	}
	for i := range rules {
		if topics := match.Topics(rules[i].Rule.Topics); topics.Has(topic) {
			return c.about(writer{"", topics.InNotice()})
		}
	}
	return ""
}

// withdrawPromises marks a producer as unprotected if Oncegate has seen that its retries were stored
// twice.
func withdrawPromises(all []proxy.ProducerState, source *proxy.Proxy) {
	reasons := make(map[string]string)
	for _, words := range counts.Exceptions {
		reasons[words.What] = words.Unprotected
	}
	c := concernsOf(source, func(what string) bool { return reasons[what] != "" })
	for i := range all {
		p := &all[i]
		if why := reasons[c.about(writer{p.ClientID, p.Topic})]; why != "" && p.Promise == proxy.RetryOnce {
			p.Promise, p.Why = proxy.Nothing, why
		}
	}
}

// pointToNotices sets the Notice of each protected producer to the newest notice about it, its topic or
// its rule. It ignores the notice about unknown offsets: such a message is still stored once.
func pointToNotices(all []Producer, source *proxy.Proxy, rules []proxy.RuleState) {
	c := concernsOf(source, func(what string) bool { return what != counts.Exceptions[counts.UnknownOffset].What })
	for i := range all {
		p := &all[i]
		if p.Promise == promises[proxy.Nothing] {
			continue
		}
		p.Notice = cmp.Or(c.about(writer{p.ClientID, p.Topic}), c.about(writer{p.ClientID, ""}), c.about(writer{"", p.Topic}))
		if p.Notice == "" && len(c.listed) > 0 {
			p.Notice = c.aboutRuleOf(p.Topic, rules)
		}
	}
}
