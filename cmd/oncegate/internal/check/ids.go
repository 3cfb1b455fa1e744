package check

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"hash/maphash"
	"maps"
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
			t, counts := queue[turn], newTally(c.plan.Rules[n].Identity, c.plan.Registry)
			counts.reader.Topic = t.name
			err := logs.read(ctx, t, func(r *identity.Record) error { return counts.add(ctx, r) })
			found := counts.sample(t.name)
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
		}
	}
	for n := range c.plan.Rules {
		c.judgeSamples(&c.plan.Rules[n], c.Rules[n].Samples)
	}
}

// judgeSamples names the topics where a rule finds no ids, or where they are not unique. The topics may
// have records of an older producer, so that is a problem only if the rule would refuse all.
func (c *checker) judgeSamples(rule *Rule, samples []Sample) {
	var none, few, shared, unread []string
	for _, s := range samples {
		switch {
		case s.Records > 0 && s.WithID == 0:
			none = append(none, s.Topic)
		case 2*s.WithID < s.Records, s.WithID < s.Records && rule.RejectMissing:
			few = append(few, s.Topic)
		}
		if s.Conflicts > 1 && 4*s.Conflicts >= s.WithID {
			shared = append(shared, s.Topic)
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
	about(shared, c.Note, "many of the newest records of %s have the "+id+" of an earlier one, but other content: enforce does not store such records",
		"unless they are repeats, use an id that each message has of its own; 'oncegate audit --topic TOPIC --suggest' looks for one")
	about(unread, c.Note, "not all of the newest records of %s could be read", "see the reason under the rule, and run the check again")
}

// tally counts the ids in the records of one topic. It keeps nothing of their content.
type tally struct {
	Sample
	id       *identity.Identity
	reader   identity.Reader
	seed     maphash.Seed
	contents map[uint64]uint64 // by id
	lacks    map[string]int
	names    map[string]int // how many records without an id have this part
}

func newTally(id *identity.Identity, registry *identity.Registry) *tally {
	return &tally{
		id: id, reader: identity.Reader{Registry: registry}, seed: maphash.MakeSeed(),
		contents: make(map[uint64]uint64), lacks: make(map[string]int), names: make(map[string]int),
	}
}

func (t *tally) add(ctx context.Context, r *identity.Record) error {
	what, lack, err := t.reader.Read(ctx, t.id, r)
	switch {
	case err != nil:
		return err
	case r.Value == nil && lack.Why == identity.NoValue: // a tombstone says nothing about a rule that reads values
		return nil
	}
	t.Records++
	if lack.Why == identity.Found {
		t.WithID++
		if r.Value != nil {
			t.compare(maphash.Bytes(t.seed, what), r)
		}
		return nil
	}
	t.lacks[asText(lack.String())]++
	if t.WithID == 0 {
		parts, _ := t.reader.Candidates(ctx, r) // after an error it has the headers
		for _, p := range parts {
			if len(p.Part) <= longest {
				t.names[asText(p.Part)]++
			}
		}
	}
	return nil
}

func (t *tally) compare(id uint64, r *identity.Record) {
	content := maphash.Comparable(t.seed, [2]uint64{maphash.Bytes(t.seed, r.Key), maphash.Bytes(t.seed, r.Value)})
	if first, known := t.contents[id]; !known {
		t.contents[id] = content
	} else if first != content {
		t.Conflicts++
	}
}

func (t *tally) sample(topic string) Sample {
	s := t.Sample
	s.Topic, s.Names = topic, []string{}
	if lacks := commonest(t.lacks); len(lacks) > 0 {
		s.Lack = lacks[0]
	}
	if s.WithID > 0 {
		return s
	}
	// A name that few records have may be content, such as a key of a map.
	maps.DeleteFunc(t.names, func(_ string, n int) bool { return n < min(2, s.Records) || 4*n < s.Records })
	s.Names = append(s.Names, commonest(t.names)...)
	s.Names = s.Names[:min(len(s.Names), mostNames)]
	return s
}

// commonest sorts texts by their counts. Of equal ones, headers and fields near the top come first.
func commonest(counts map[string]int) []string {
	return slices.SortedFunc(maps.Keys(counts), func(a, b string) int {
		return cmp.Or(counts[b]-counts[a], strings.Count(a, ".")-strings.Count(b, "."), strings.Compare(a, b))
	})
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
