package check

import (
	"fmt"
	"slices"
	"strings"

	"github.com/oncegate/oncegate/internal/ids/match"
	"github.com/oncegate/oncegate/internal/report/notice"
)

// stamps reports whether batches without a producer id get a stamp on a topic without a rule.
func (p *Plan) stamps(t *topic) bool {
	return p.Stamp && (!p.StampExcept.Has(t.name) || t.takesMarks())
}

// takesMarks reports whether Oncegate can protect a topic without producer ids. Kafka must list READ among its rights, which
// Oncegate asks for together with the topic's id.
func (t *topic) takesMarks() bool { return !t.lacksID && t.rights >= 0 && !t.lacks(read) }

// protectsExcepted reports whether the check has seen topics, and STAMP_EXCEPT costs none of them its protection.
func (c *checker) protectsExcepted() bool {
	return len(c.topics) > 0 && !slices.ContainsFunc(c.topics, func(t topic) bool { return !t.lacks(write) && !c.plan.stamps(&t) })
}

const (
	seeConsumers   = " (" + notice.ConsumersPage + ")"
	exceptedText   = "STAMP_EXCEPT has %s, which Oncegate can't read: there, the retries of producers without idempotence are not protected"
	exceptedRemedy = notice.LetItRead + seeConsumers
)

// checkConsumers names the compacted topics that would get Oncegate's producer ids, and those that STAMP_EXCEPT leaves
// unprotected. All of these are mere notes, since the check can't see which libraries read a topic.
func (c *checker) checkConsumers(all []topic) {
	if c.Cluster.ProducerIDs == No {
		return
	}
	var stamped, ruled, excepted, exceptedInVain []string
	for i := range all {
		t := &all[i]
		isExcepted := c.plan.StampExcept.Has(t.name)
		harmsConsumers := t.compacts() && !c.emulates() // a Kafka without idempotence gets no producer ids
		switch isEnforced := c.isEnforcedOn(t); {
		case t.lacks(write), c.plan.isDeadLetterTopic(t.name):
		case isEnforced && isExcepted:
			exceptedInVain = append(exceptedInVain, t.name)
		case isEnforced && harmsConsumers:
			ruled = append(ruled, t.name)
		case !c.plan.Stamp: // checkStamps has said what that means
		case t.takesMarks():
		case isExcepted:
			excepted = append(excepted, t.name)
		case harmsConsumers:
			stamped = append(stamped, t.name)
		}
	}
	// The user has to decide on each of these topics, so none is left out.
	note := func(topics []string, text, do string) {
		if len(topics) > 0 {
			c.Note(fmt.Sprintf(text, strings.Join(topics, ", ")), do+seeConsumers)
		}
	}
	const mayStop = ": consumers can then stop if they use " + notice.FailingConsumers
	note(stamped, "Kafka compacts %s, which Oncegate can't read, so it would add producer ids there"+mayStop,
		notice.LetItRead+"; or, if such a consumer reads the topic, name it in STAMP_EXCEPT")
	note(ruled, "Kafka compacts %s, and an enforced rule adds producer ids there"+mayStop,
		"if such a consumer reads the topic, change its rule to observe")
	note(exceptedInVain, "STAMP_EXCEPT has %s, but an enforced rule needs producer ids, so Oncegate still adds them there",
		"if the consumers use "+notice.FailingConsumers+", change the rule to observe; otherwise take the topic out of STAMP_EXCEPT")
	reportTopics(excepted, c.Note, exceptedText, exceptedRemedy)
	for _, name := range c.plan.StampExcept.Named() {
		if name != "" && !slices.ContainsFunc(all, func(t topic) bool { return match.Topics(name).Has(t.name) }) {
			c.Note(fmt.Sprintf("STAMP_EXCEPT has %s, but Oncegate sees no such topic", name), "correct the name, unless the topic is still to be created")
		}
	}
}

// isEnforcedOn reports whether a rule says enforce for a topic, and suits its cleanup.policy.
func (c *checker) isEnforcedOn(t *topic) bool {
	n := c.plan.Rules.Index(t.name)
	return n >= 0 && c.plan.Rules[n].Enforce && !(c.plan.Rules[n].IsOffOnCompacted() && t.compacts())
}
