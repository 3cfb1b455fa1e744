package check

import (
	"context"
	"fmt"
	"slices"

	"github.com/oncegate/oncegate/internal/deadletter"
)

// judgeDeadLetters says why the topics of dead-letter= can't take what the rules leave out. That is a
// problem once a rule is enforced.
func (c *checker) judgeDeadLetters(ctx context.Context, broker string) {
	ctx, cancel := context.WithTimeout(ctx, mostTime)
	defer cancel()
	kafka := deadletter.Kafka{Brokers: []string{broker}, Dialer: c.dialer}
	var said []deadletter.Problem
	for _, name := range c.plan.deadLetterTopics() {
		enforced := slices.ContainsFunc(c.plan.Rules, func(r Rule) bool { return r.DeadLetter == name && r.Enforce })
		fault := c.Note
		if enforced {
			fault = c.Problem
		}
		problems, err := kafka.Check(ctx, name, c.sourcesOf(name)...)
		if err != nil {
			fault(fmt.Sprintf("the dead-letter topic %s could not be checked: %s", name, asText(err.Error())), "run the check again")
		}
		for _, p := range problems {
			switch {
			case slices.Contains(said, p):
			case p.Fatal:
				fault(p.What, p.Remedy)
			default:
				c.Note(p.What, p.Remedy)
			}
			said = append(said, p)
		}
	}
}

func (p *Plan) deadLetterTopics() (names []string) {
	for _, r := range p.Rules {
		if r.DeadLetter != "" {
			names = append(names, r.DeadLetter)
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// sourcesOf returns some of the topics whose rules have this dead-letter topic.
func (c *checker) sourcesOf(deadLetter string) (names []string) {
	for _, t := range c.topics {
		if n := c.plan.numberOf(t.name); n >= 0 && c.plan.Rules[n].DeadLetter == deadLetter && len(names) < mostTopics {
			names = append(names, t.name)
		}
	}
	return names
}
