package check

import (
	"context"
	"fmt"
	"slices"

	"github.com/oncegate/oncegate/internal/config"
	"github.com/oncegate/oncegate/internal/printable"
	"github.com/oncegate/oncegate/internal/skipped/deadletter"
	"github.com/oncegate/oncegate/upstream"
)

// checkDeadLetters reports why the topics in dead-letter= can't take the records that the rules
// skip. That is a problem if a rule is enforced, and otherwise a warning.
func (c *checker) checkDeadLetters(ctx context.Context, up upstream.Config, first *visit) {
	ctx, cancel := context.WithTimeout(ctx, maxCheckTime)
	defer cancel()
	up.Brokers, up.Log = []string{first.addr}, nil
	cluster := upstream.NewCluster(up, c.dialer)
	context.AfterFunc(ctx, func() { cluster.Run(ctx) }) // by then, Run only closes the connections
	kafka := deadletter.Kafka{Cluster: visitedCluster{cluster, first}}
	var reported []deadletter.Problem
	for _, name := range c.plan.Rules.DeadLetterTopics() {
		enforced := slices.ContainsFunc(c.plan.Rules, func(r config.KeyRule) bool { return r.DeadLetter == name && r.Enforce })
		report := c.Note
		if enforced {
			report = c.Problem
		}
		problems, err := kafka.Check(ctx, name, c.sourcesOf(name)...)
		if err != nil {
			report(fmt.Sprintf("the dead-letter topic %s could not be checked: %s", name, printable.Text(err.Error())), "run the check again")
		}
		for _, p := range problems {
			switch {
			case slices.Contains(reported, p):
			case p.Fatal:
				report(p.What, p.Remedy)
			default:
				c.Note(p.What, p.Remedy)
			}
			reported = append(reported, p)
		}
	}
}

// visitedCluster is a cluster that does not run. So only a visit tells whether its brokers ask for a login that Oncegate lacks.
type visitedCluster struct {
	*upstream.Cluster
	first *visit
}

func (c visitedCluster) Guarded() bool { return c.first.metadata == nil }

// isDeadLetterTopic reports whether a rule names a topic with dead-letter=. A second copy of a letter does no harm, so
// Oncegate needs no right to read there.
func (p *Plan) isDeadLetterTopic(name string) bool {
	return slices.ContainsFunc(p.Rules, func(r config.KeyRule) bool { return r.DeadLetter == name })
}

// sourcesOf returns some of the topics whose rules have this dead-letter topic.
func (c *checker) sourcesOf(deadLetter string) (names []string) {
	for _, t := range c.topics {
		if n := c.plan.Rules.Index(t.name); n >= 0 && c.plan.Rules[n].DeadLetter == deadLetter && len(names) < maxTopics {
			names = append(names, t.name)
		}
	}
	return names
}
