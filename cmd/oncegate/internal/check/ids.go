package check

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/IBM/sarama"

	"github.com/oncegate/oncegate/internal/identity"
)

// Limits of the look at records.
const (
	mostTopics = 10 // of one rule
	mostTime   = 20 * time.Second
	mostNames  = 20 // that are shown for a topic
	longest    = 200
)

// judgeRegistry asks the Schema Registry. That it fails is a problem only if a rule needs it.
func (c *checker) judgeRegistry(ctx context.Context) {
	if c.plan.Registry == nil {
		return
	}
	c.Registry = Yes
	if err := c.plan.Registry.Check(ctx); err != nil {
		add := c.Note
		if slices.ContainsFunc(c.plan.Rules, func(r Rule) bool { return r.Identity != nil && r.Identity.NeedsRegistry() }) {
			add = c.Problem
		}
		add(asText(err.Error()), "check SCHEMA_REGISTRY_URL, and the settings for its login and TLS")
		c.Registry, c.plan.Registry = No, nil
	}
}

// judgeIDs looks for ids in the newest records of each rule's topics. The rules take turns, so
// that each gets some of the time.
func (c *checker) judgeIDs(ctx context.Context, all []topic) {
	ctx, cancel := context.WithTimeout(ctx, mostTime)
	defer cancel()
	logs := newest{c.dialer, make(map[string]net.Conn)}
	defer logs.close()
	queues := make([][]*topic, len(c.plan.Rules))
	for i := range all {
		t := &all[i]
		if n := c.plan.numberOf(t.name); n >= 0 {
			c.Rules[n].Topics++
			if id := c.plan.Rules[n].Identity; id != nil && !t.lacks(read) && (c.plan.Registry != nil || !id.NeedsRegistry()) {
				queues[n] = append(queues[n], t)
			}
		}
	}
	for turn := 0; turn < mostTopics && ctx.Err() == nil; turn++ {
		for n, queue := range queues {
			if turn >= len(queue) {
				continue
			}
			t, rule := queue[turn], &c.plan.Rules[n]
			counts := newTally(rule, &c.plan, t.name)
			err := logs.read(ctx, t, func(r *identity.Record, transactional bool) error { return counts.add(ctx, r, transactional) })
			found := counts.sample()
			switch {
			case errors.Is(err, sarama.ErrTopicAuthorizationFailed):
				t.closed = true
				continue
			case err != nil && ctx.Err() != nil:
				found.Error = fmt.Sprintf("%v were not enough to read all topics", mostTime)
			case err != nil:
				found.Error = asText(err.Error())
			}
			c.Rules[n].Samples = append(c.Rules[n].Samples, found)
			if !rule.skipsCompacted() || !t.compacts() {
				c.judgeRepeats(rule, &found)
			}
		}
	}
	for n := range c.plan.Rules {
		c.judgeSamples(&c.plan.Rules[n], c.Rules[n].Samples)
		c.judgeTransactions(c.Rules[n].Samples)
	}
}

// judgeSamples names the topics where a rule finds no ids. The topics may
// have records of an older producer, so that is a problem only if the rule would refuse all.
func (c *checker) judgeSamples(rule *Rule, samples []Sample) {
	var none, few, unread []string
	for _, s := range samples {
		switch {
		case s.Records > 0 && s.WithID == 0:
			none = append(none, s.Topic)
		case 2*s.WithID < s.Records, s.WithID < s.Records && rule.RejectMissing:
			few = append(few, s.Topic)
		}
		if s.Error != "" {
			unread = append(unread, s.Topic)
		}
	}
	if rule.Identity == nil {
		return
	}
	id := strings.ReplaceAll(asText(rule.Identity.String()), "%", "%%")
	const find = "correct the rule, or let the producers send the id; 'oncegate audit --topic TOPIC --suggest' looks for one"
	add, then := c.Note, "the rule does not protect them"
	if rule.RejectMissing && rule.Enforce {
		add, then = c.Problem, "missing=reject refuses such records"
	}
	about(none, add, "none of the newest records of %s has "+id+", and "+then, find)
	about(few, c.Note, "some of the newest records of %s lack "+id+", and "+then, find)
	about(unread, c.Note, "not all of the newest records of %s could be read", "see the reason under the rule, and run the check again")
}

// asText escapes what a terminal would not show as text.
func asText(text string) string {
	var b strings.Builder
	for _, c := range strings.ToValidUTF8(text, "\ufffd") {
		if strconv.IsPrint(c) {
			b.WriteRune(c)
		} else {
			b.WriteString(strings.Trim(strconv.QuoteRune(c), "'"))
		}
	}
	return b.String()
}
