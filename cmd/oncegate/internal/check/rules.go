package check

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/oncegate/oncegate/internal/config"
	"github.com/oncegate/oncegate/internal/ids/match"
	"github.com/oncegate/oncegate/internal/report/notice"
)

// hasWholeName reports whether a rule has a topic's whole name, and not only a pattern for it.
func hasWholeName(r *config.Rule, topic string) bool {
	return slices.Contains(strings.Split(string(r.Topics), ","), topic)
}

// NoRules reports that IDEMPOTENCY_KEYS_FILE has no rule.
func (r *Report) NoRules() { r.warnOfUnseen(notice.RulesFileEmpty.Text, notice.RulesFileEmpty.Remedy) }

// cannotEnforce reports that no rule can be enforced in this cluster. That is a problem if a rule
// says enforce, and otherwise a warning.
func (c *checker) cannotEnforce(why, do string) {
	switch {
	case c.plan.Rules.Enforces():
		c.Problem("the rules can't be enforced: "+why, do)
	case len(c.plan.Rules) > 0:
		c.Note("the rules can only observe: "+why, do)
	}
}

const needsTopicIDs = "use Kafka 2.8 or newer, with inter.broker.protocol.version 2.8 or higher; or remove the rules"

// checkRuleTopics finds the topics where a rule would not do what it says.
func (c *checker) checkRuleTopics(all []topic) {
	if len(all) > 0 && !slices.ContainsFunc(all, func(t topic) bool { return !t.lacksID }) {
		c.cannotEnforce("Kafka gives topics no ids", needsTopicIDs)
		return
	}
	var shortRetention, shortForRule, compacted, failing, noID, replayed []string
	used := make(map[*config.Rule]bool)
	for _, t := range all {
		n := c.plan.Rules.Index(t.name)
		if n < 0 {
			continue
		}
		rule := &c.plan.Rules[n]
		used[rule] = true
		if rule.IsOffOnCompacted() && t.compacts() && !t.unenforceable {
			compacted = append(compacted, t.name)
		}
		if !rule.Enforce {
			continue
		}
		if t.compacts() && !rule.IsOffOnCompacted() {
			replayed = append(replayed, t.name)
		}
		if t.lacksID {
			noID = append(noID, t.name)
		}
		if rule.NeedsPolicy() && t.lacks(describeConfigs) && !t.lacks(write) {
			failing = append(failing, t.name)
		}
		retentionMs, err := strconv.ParseInt(t.settings[retention], 10, 64)
		if err == nil && retentionMs >= 0 && retentionMs < rule.IDWindow().Milliseconds() && strings.Contains(t.settings[policy], "delete") {
			if rule.Window > 0 {
				shortForRule = append(shortForRule, t.name)
			} else {
				shortRetention = append(shortRetention, t.name)
			}
		}
	}
	reportTopics(noID, c.Problem, "Kafka gives %s no topic id, so the rule can't be enforced there", needsTopicIDs)
	reportTopics(failing, c.Problem, "Oncegate's user may not ask whether Kafka compacts %s, so the rule gives producers an error", "give it DESCRIBE_CONFIGS on these topics")
	reportTopics(compacted, c.Note, "Kafka compacts %s, so rules with only key, record-key or content are not enforced there", "name an id in the rule, such as header:NAME or json:PATH; if each message has a record key of its own, add compacted=enforce")
	reportTopics(replayed, c.Note, "Kafka compacts %s: if a program sends messages again that are older than the rule's window, they are stored while newer ones are skipped, so a record key can end with an old value",
		"choose a window= that reaches further back than any replay")
	reportTopics(shortRetention, c.Note, fmt.Sprintf("Kafka deletes messages of %%s before IDEMPOTENCY_WINDOW=%v is over, so Oncegate can't always read their ids again", c.plan.Window),
		"set retention.ms of these topics to a longer time, or IDEMPOTENCY_WINDOW to a shorter one")
	reportTopics(shortForRule, c.Note, "Kafka deletes messages of %s before their rule's window is over, so Oncegate can't always read their ids again",
		"set retention.ms of these topics to a longer time, or window= to a shorter one")
	for i := range c.plan.Rules {
		if rule := &c.plan.Rules[i]; len(all) > 0 {
			c.checkNames(rule.Topics, used[rule])
		}
	}
}

// checkNames reports a rule that applies to no topic, or the names in its list that match no topic.
func (c *checker) checkNames(list match.Topics, used bool) {
	var seen []string
	for _, t := range c.topics {
		seen = append(seen, t.name)
	}
	advice := func(names match.Topics) string { return names.AdviceIfUnmatched(seen) }
	if len(list.Doubts()) > 0 { // checkDoubts reports it
		return
	}
	if !used {
		c.warnOfUnseen(fmt.Sprintf("the rule for %s applies to none of the topics that Oncegate sees", list), advice(list))
		return
	}
	for name := range strings.SplitSeq(string(list), ",") {
		if !strings.HasPrefix(name, "!") && !c.sees(match.Topics(name)) {
			c.warnOfUnseen(fmt.Sprintf("%s in the rule for %s matches none of the topics that Oncegate sees", name, list), advice(match.Topics(name)))
		}
	}
}

// checkDoubts reports the names that are probably mistakes, unless they match a topic.
func (c *checker) checkDoubts() {
	for _, rule := range c.plan.Rules {
		for _, doubt := range rule.Topics.Doubts() {
			if !c.sees(doubt.Pattern) {
				c.Problem(fmt.Sprintf("%s in the rule for %s matches no topic", doubt.Pattern, rule.Topics), doubt.Why)
			}
		}
	}
}

func (c *checker) sees(names match.Topics) bool {
	return slices.ContainsFunc(c.topics, func(t topic) bool { return names.Has(t.name) })
}
