package telemetry

import (
	"cmp"
	"slices"

	"github.com/oncegate/oncegate/internal/ids/match"
	"github.com/oncegate/oncegate/internal/report/counts"
	"github.com/oncegate/oncegate/internal/report/notice"
	"github.com/oncegate/oncegate/proxy"
)

// audience is a client that writes to a topic. An empty name stands for all.
type audience struct{ clientID, topic string }

// concerns finds the current notices about an audience, even if a notice had no room to list it.
type concerns struct {
	listed   map[audience]*sign
	full     []*sign // those that concern more than they list
	unlisted *counts.Unlisted
}

// concernsOf indexes the current signs that matter.
func concernsOf(all []sign, unlisted *counts.Unlisted, matters func(*sign) bool) concerns {
	c := concerns{listed: make(map[audience]*sign), unlisted: unlisted}
	for i := range all {
		s := &all[i]
		if s.isPast || !matters(s) {
			continue
		}
		to := audience{s.ClientID, s.Topic}
		if other := c.listed[to]; other == nil || s.level.Rank() <= other.level.Rank() {
			c.listed[to] = s
		}
		if s.more {
			c.full = append(c.full, s)
		}
	}
	return c
}

// about returns the worst sign about an audience, or nil if there is none.
func (c concerns) about(to audience) *sign {
	if to == (audience{}) {
		return nil
	}
	for _, s := range c.full {
		if c.unlisted.Has(counts.Concern{What: s.logged, Client: to.clientID, Topic: to.topic}) {
			return s
		}
	}
	return c.listed[to]
}

func (s *sign) isWarning() bool { return s.level == notice.MayBeLost || s.level == notice.NotProtected }

// blamesNobody reports whether a sign is about a topic's conflicts, whoever has sent them. A sender has a sign of its own.
func (s *sign) blamesNobody() bool {
	return s.kind == notice.OpenConflicts || s.kind == notice.ConflictsSkipped
}

// aboutProducer returns a sign about a protected producer, its topic or its rule. It returns nil if there is none.
func (c concerns) aboutProducer(v *scene, p *proxy.ProducerState) *sign {
	if p.Promise == proxy.Nothing || len(c.listed) == 0 {
		return nil
	}
	s := cmp.Or(c.about(audience{p.ClientID, p.Topic}), c.about(audience{p.ClientID, ""}), c.about(audience{"", p.Topic}))
	if rule := v.ruleOf(p.Topic); s == nil && rule != nil {
		s = c.about(audience{"", match.Topics(rule.Rule.Topics).InNotice()})
	}
	return s
}

// withdrawPromises returns the producers. It marks one as unprotected if Oncegate has seen that its retries were
// stored twice.
func withdrawPromises(all []proxy.ProducerState, signs []sign, unlisted *counts.Unlisted) []proxy.ProducerState {
	reasons := make(map[*notice.Kind]string)
	for _, words := range counts.Exceptions {
		reasons[words.Kind] = words.Unprotected
	}
	c := concernsOf(signs, unlisted, func(s *sign) bool { return reasons[s.kind] != "" })
	if len(c.listed) == 0 {
		return all
	}
	all = slices.Clone(all)
	for i := range all {
		p := &all[i]
		if s := c.about(audience{p.ClientID, p.Topic}); s != nil && p.Promise == proxy.RetryOnce {
			p.Promise, p.Why = proxy.Nothing, reasons[s.kind]
		}
	}
	return all
}
