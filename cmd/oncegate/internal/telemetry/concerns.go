package telemetry

import (
	"cmp"

	"github.com/oncegate/oncegate/internal/counts"
	"github.com/oncegate/oncegate/proxy"
)

// writer is a client that writes to a topic. An empty name stands for all.
type writer struct{ clientID, topic string }

// concerns finds the notices about a writer, also where a notice has no room to list it.
type concerns struct {
	listed   map[writer]string
	full     []string // the notices that concern more than they list
	unlisted *counts.Unlisted
}

// concernsOf returns the concerns of the notices for whose text matters returns true.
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

// withdrawPromises takes the promise from the producers whose retries were seen to be stored twice.
func withdrawPromises(all []proxy.ProducerState, of *proxy.Proxy) {
	reasons := make(map[string]string)
	for _, words := range counts.Exceptions {
		reasons[words.What] = words.Unprotected
	}
	c := concernsOf(of, func(what string) bool { return reasons[what] != "" })
	for i := range all {
		p := &all[i]
		if why := reasons[c.about(writer{p.ClientID, p.Topic})]; why != "" && p.Promise == proxy.RetryOnce {
			p.Promise, p.Why = proxy.Nothing, why
		}
	}
}

// pointToNotices gives each producer that has a promise the newest notice about it or its topic. A message
// without an offset is stored once, so that notice weakens no promise.
func pointToNotices(all []Producer, of *proxy.Proxy) {
	c := concernsOf(of, func(what string) bool { return what != counts.Exceptions[counts.UnknownOffset].What })
	for i := range all {
		p := &all[i]
		if p.Promise != promises[proxy.Nothing] {
			p.Notice = cmp.Or(c.about(writer{p.ClientID, p.Topic}), c.about(writer{p.ClientID, ""}), c.about(writer{"", p.Topic}))
		}
	}
}
