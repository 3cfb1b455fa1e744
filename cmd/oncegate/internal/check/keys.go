package check

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// enforces reports whether one of the rules leaves records out.
func (p *Plan) enforces() bool {
	return slices.ContainsFunc(p.Rules, func(r Rule) bool { return r.Enforce })
}

// ruleOf returns the rule for a topic, nil if there is none.
func (p *Plan) ruleOf(topic string) *Rule {
	if i := slices.IndexFunc(p.Rules, func(r Rule) bool { return r.Has(topic) }); i >= 0 {
		return &p.Rules[i]
	}
	return nil
}

// noKeys reports that no rule can be enforced in this cluster. That is a problem once the user
// asks for it.
func (c *checker) noKeys(why, do string) {
	switch {
	case c.plan.enforces():
		c.Problem("the rules for idempotency keys can't be enforced: "+why, do)
	case len(c.plan.Rules) > 0:
		c.Note("the rules for idempotency keys can only observe: "+why, do)
	}
}

const needsTopicIDs = "use Kafka 2.8 or newer, with inter.broker.protocol.version 2.8 or higher; or remove the rules"

// judgeKeys finds the topics where a rule would not do what it says.
func (c *checker) judgeKeys(all []topic) {
	if len(all) > 0 && !slices.ContainsFunc(all, func(t topic) bool { return !t.lacksID }) {
		c.noKeys("Kafka gives topics no ids", needsTopicIDs)
		return
	}
	var short, compacted, stuck, unasked, noID []string
	used := make(map[*Rule]bool)
	for _, t := range all {
		rule := c.plan.ruleOf(t.name)
		if used[rule] = true; rule == nil {
			continue
		}
		if rule.By != "header" && t.compacts() {
			compacted = append(compacted, t.name)
		}
		if !rule.Enforce {
			continue
		}
		if t.lacksID {
			noID = append(noID, t.name)
		}
		switch {
		case !t.lacks(describeConfigs):
		case rule.By == "key":
			stuck = append(stuck, t.name)
		case rule.By == "content":
			unasked = append(unasked, t.name)
		}
		kept, err := strconv.ParseInt(t.settings[retention], 10, 64)
		if err == nil && kept >= 0 && kept < c.plan.Window.Milliseconds() && strings.Contains(t.settings[policy], "delete") {
			short = append(short, t.name)
		}
	}
	about(noID, c.Problem, "Kafka gives %s no id, so the rule for idempotency keys can't be enforced there", needsTopicIDs)
	about(stuck, c.Problem, "Oncegate's user may not ask whether Kafka compacts %s, so the rule with key gives producers an error", "give it DESCRIBE_CONFIGS on these topics")
	about(unasked, c.Note, "Oncegate's user may not ask whether Kafka compacts %s: if it does, the rule with content can leave out a value that is meant to replace a newer one", "give it DESCRIBE_CONFIGS on these topics")
	about(compacted, c.Note, "Kafka compacts %s, so rules with key or content are not enforced there", "send an id in a header, and use header:NAME in the rule")
	about(short, c.Note, fmt.Sprintf("Kafka deletes messages of %%s before IDEMPOTENCY_WINDOW=%v is over, so Oncegate can't always read their keys again", c.plan.Window),
		"set retention.ms of these topics to a longer time, or IDEMPOTENCY_WINDOW to a shorter one")
	for i := range c.plan.Rules {
		if rule := &c.plan.Rules[i]; !used[rule] && len(all) > 0 {
			c.Note(fmt.Sprintf("the rule for %s applies to none of the topics that Oncegate sees", rule.Topics), "unless the topics are still to be created, correct the rule, or give Oncegate's user rights on them")
		}
	}
}
