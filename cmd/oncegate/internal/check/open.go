package check

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/oncegate/oncegate/internal/config"
	"github.com/oncegate/oncegate/internal/printable"
	"github.com/oncegate/oncegate/internal/skipped/inbox"
	"github.com/oncegate/oncegate/upstream"
)

// This file counts the open conflicts, as a running Oncegate does.

// checkOpen returns the rules whose open conflicts it has counted.
func (c *checker) checkOpen(ctx context.Context, up upstream.Config, first *visit) (isCounted map[*config.KeyRule]bool) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	up.Brokers, up.Log = []string{first.addr}, nil
	cluster := upstream.NewCluster(up, c.dialer)
	context.AfterFunc(ctx, func() { cluster.Run(ctx) }) // by then, Run only closes the connections
	// All counters are made first, so that each dead-letter topic is read once.
	visited := visitedCluster{cluster, first}
	all, counters := inbox.NewCounters(visited), make(map[int]*inbox.Counter)
	for n, rule := range c.plan.Rules {
		if rule.KeepsConflictsOpen() {
			counters[n] = all.New(inbox.RuleOf(c.plan.Rules, n, c.plan.Registry))
		}
	}
	isCounted = make(map[*config.KeyRule]bool)
	sum := 0
	c.OpenConflicts = &sum
	for n := range c.plan.Rules {
		rule := &c.plan.Rules[n]
		if !rule.KeepsConflictsOpen() {
			continue
		}
		count, err := c.countOpen(ctx, visited, rule, counters[n])
		counters[n].Close()
		delete(counters, n) // frees its memory
		if err != nil {
			c.OpenConflicts = nil
			c.warnOfUnseen(fmt.Sprintf("the open conflicts in %s could not be counted: %s", rule.DeadLetter, whyUnread(err)),
				adviceOnUnread(rule))
			continue
		}
		isCounted[rule] = true
		sum += count.Open
		var commands []string
		for _, topic := range count.Topics {
			commands = append(commands, c.conflictsCommand(rule, topic))
		}
		if count.Open > 0 {
			c.warnOfMissing(fmt.Sprintf("open conflicts of %s: %s", printable.Text(string(rule.Topics)), count.Number()),
				"put each back, or dismiss it; begin with "+strings.Join(commands, " and "))
		}
	}
	return isCounted
}

func (c *checker) countOpen(ctx context.Context, cluster visitedCluster, rule *config.KeyRule, counter *inbox.Counter) (inbox.Count, error) {
	switch {
	case cluster.Guarded():
		return inbox.Count{}, errors.New("Kafka asks for a login")
	case rule.NeedsRegistry() && c.plan.Registry == nil:
		return inbox.Count{}, errors.New("the Schema Registry can't be used")
	}
	ctx, cancel := c.timeForLetters(ctx)
	defer cancel()
	return counter.Count(ctx)
}

// conflictsCommand returns the dry run for a topic, in quotes.
func (c *checker) conflictsCommand(rule *config.KeyRule, topic string) string {
	return c.plan.Commands.Conflicts(rule, topic).Quoted()
}
