package check

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/oncegate/oncegate/internal/match"
)

// enforces reports whether one of the rules leaves records out.
func (p *Plan) enforces() bool {
	return slices.ContainsFunc(p.Rules, func(r Rule) bool { return r.Enforce })
}

// numberOf returns the index of the rule for a topic, −1 if there is none.
func (p *Plan) numberOf(topic string) int {
	return slices.IndexFunc(p.Rules, func(r Rule) bool { return r.Has(topic) })
}

// skipsCompacted reports whether the rule is not used on compacted topics, since it knows records only by
// their record key or content.
func (r *Rule) skipsCompacted() bool {
	if r.OnCompacted {
		return false
	}
	return r.By == "key" || r.By == "content" || r.Identity != nil && r.Identity.OnlyKeyOrContent()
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
	var short, shortOfOwn, compacted, stuck, unasked, noID, replayed []string
	used := make(map[*Rule]bool)
	for _, t := range all {
		n := c.plan.numberOf(t.name)
		if n < 0 {
			continue
		}
		rule := &c.plan.Rules[n]
		used[rule] = true
		if rule.skipsCompacted() && t.compacts() && !t.hindered {
			compacted = append(compacted, t.name)
		}
		if !rule.Enforce {
			continue
		}
		if t.compacts() && !rule.skipsCompacted() {
			replayed = append(replayed, t.name)
		}
		if t.lacksID {
			noID = append(noID, t.name)
		}
		switch {
		case !t.lacks(describeConfigs), !rule.skipsCompacted():
		case rule.By == "content":
			unasked = append(unasked, t.name)
		default:
			stuck = append(stuck, t.name)
		}
		kept, err := strconv.ParseInt(t.settings[retention], 10, 64)
		if err == nil && kept >= 0 && kept < cmp.Or(rule.Window, c.plan.Window).Milliseconds() && strings.Contains(t.settings[policy], "delete") {
			if rule.Window > 0 {
				shortOfOwn = append(shortOfOwn, t.name)
			} else {
				short = append(short, t.name)
			}
		}
	}
	about(noID, c.Problem, "Kafka gives %s no id, so the rule for idempotency keys can't be enforced there", needsTopicIDs)
	about(stuck, c.Problem, "Oncegate's user may not ask whether Kafka compacts %s, so the rule with key or record-key gives producers an error", "give it DESCRIBE_CONFIGS on these topics")
	about(unasked, c.Note, "Oncegate's user may not ask whether Kafka compacts %s: if it does, the rule with content can leave out a value that is meant to replace a newer one", "give it DESCRIBE_CONFIGS on these topics")
	about(compacted, c.Note, "Kafka compacts %s, so rules with only key, record-key or content are not enforced there", "name an id in the rule, such as header:NAME or json:PATH; if each message has a record key of its own, add compacted=enforce")
	about(replayed, c.Note, "Kafka compacts %s: if a program sends messages again that are older than the rule's window, they are stored while newer ones are left out, so a record key can end with an old value",
		"choose a window= that reaches further back than any replay")
	about(short, c.Note, fmt.Sprintf("Kafka deletes messages of %%s before IDEMPOTENCY_WINDOW=%v is over, so Oncegate can't always read their keys again", c.plan.Window),
		"set retention.ms of these topics to a longer time, or IDEMPOTENCY_WINDOW to a shorter one")
	about(shortOfOwn, c.Note, "Kafka deletes messages of %s before their rule's window is over, so Oncegate can't always read their keys again",
		"set retention.ms of these topics to a longer time, or window= to a shorter one")
	for i := range c.plan.Rules {
		if rule := &c.plan.Rules[i]; len(all) > 0 {
			c.judgeNames(match.Topics(rule.Topics), used[rule])
		}
	}
}

// judgeNames reports a rule that applies to no topic, or the names in its list that match none.
func (c *checker) judgeNames(list match.Topics, used bool) {
	advice := func(names match.Topics) string {
		if meant := names.WithoutDots(); meant != names && c.sees(meant) {
			return fmt.Sprintf("topics are not regular expressions, and a dot stands for a dot: write %s", meant)
		}
		return "unless the topics are still to be created, correct the rule, or give Oncegate's user rights on them"
	}
	if len(list.Doubts()) > 0 { // judgeDoubts reports it
		return
	}
	if !used {
		c.Note(fmt.Sprintf("the rule for %s applies to none of the topics that Oncegate sees", list), advice(list))
		return
	}
	for name := range strings.SplitSeq(string(list), ",") {
		if !strings.HasPrefix(name, "!") && !c.sees(match.Topics(name)) {
			c.Note(fmt.Sprintf("%s in the rule for %s matches none of the topics that Oncegate sees", name, list), advice(match.Topics(name)))
		}
	}
}

// judgeDoubts reports the names that can hardly be meant, unless a topic proves otherwise.
func (c *checker) judgeDoubts() {
	for _, rule := range c.plan.Rules {
		for _, doubt := range match.Topics(rule.Topics).Doubts() {
			if !c.sees(doubt.Pattern) {
				c.Problem(fmt.Sprintf("%s in the rule for %s matches no topic", doubt.Pattern, rule.Topics), doubt.Why)
			}
		}
	}
}

func (c *checker) sees(names match.Topics) bool {
	return slices.ContainsFunc(c.topics, func(t topic) bool { return names.Has(t.name) })
}
