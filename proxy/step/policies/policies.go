// Package policies remembers which topics are compacted. A topic's first batch asks. After that, Watch does, so that no write
// waits for a broker that it does not need.
package policies

import (
	"context"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/oncegate/oncegate/internal/kafka/kafkaid"
	"github.com/oncegate/oncegate/internal/kafka/kafkalog"
	"github.com/oncegate/oncegate/upstream"
)

// Topic is one incarnation of a topic. ID is zero if Kafka has no topic ids.
type Topic struct {
	Name string
	ID   kafkaid.TopicID
}

// Table is shared by all connections. The zero value knows no topic.
type Table struct {
	mu sync.RWMutex
	of map[Topic]*entry
}

type entry struct {
	policy   kafkalog.Policy // PolicyCompact stays, since consumers may still rely on last values
	question *Question       // nil unless the first one is on its way
	hasRule  bool
	misses   int // how often in a row a broker has not known the topic
	isUsed   atomic.Bool
	idle     int // the slow rounds since its last use
}

// Question is a request for the policies of some new topics.
type Question struct {
	Since time.Time
	Done  chan struct{} // it is closed when the answers are known, or none will come
}

// Look returns what is known of a topic. If its first question is on its way, it returns that. isNew is set if nobody has asked.
func (t *Table) Look(topic Topic) (isCompacted bool, open *Question, isNew bool) {
	t.mu.RLock()
	defer t.mu.RUnlock()
	e := t.of[topic]
	if e == nil {
		return false, nil, true
	}
	if !e.isUsed.Load() {
		e.isUsed.Store(true)
	}
	return e.policy == kafkalog.PolicyCompact, e.question, false
}

// Ask asks about the new ones among some topics, in the background. They must exist.
func (t *Table) Ask(cluster kafkalog.AnyBroker, topics []Topic) {
	t.mu.Lock()
	defer t.mu.Unlock()
	q := &Question{Since: time.Now(), Done: make(chan struct{})}
	var asked []*entry
	var names []string
	for _, topic := range topics {
		if t.of[topic] == nil {
			e := t.add(topic)
			e.question = q
			asked, names = append(asked, e), append(names, topic.Name)
		}
	}
	if names == nil {
		return
	}
	go func() {
		answers := askPatiently(cluster, names)
		t.mu.Lock()
		defer t.mu.Unlock()
		for i, e := range asked {
			if answer, ok := answers[names[i]]; ok && !e.policy.IsKnown() {
				e.policy = answer
			}
			e.question = nil
		}
		close(q.Done)
	}()
}

// askPatiently asks again while the broker does not know a topic, which may just have been created.
func askPatiently(cluster kafkalog.AnyBroker, names []string) map[string]kafkalog.Policy {
	const firstPause, lastPause = 50 * time.Millisecond, 400 * time.Millisecond
	for pause := firstPause; ; pause *= 2 {
		answers, err := kafkalog.AskPolicies(context.Background(), cluster, names)
		isMissing := func(name string) bool { return answers[name] == kafkalog.PolicyNotNow }
		if err != nil || pause > lastPause || !slices.ContainsFunc(names, isMissing) {
			return answers
		}
		time.Sleep(pause)
	}
}

// add returns a topic's entry, and creates it if there is none. The caller holds mu.
func (t *Table) add(topic Topic) *entry {
	if t.of == nil {
		t.of = make(map[Topic]*entry)
	}
	if t.of[topic] == nil {
		t.of[topic] = &entry{policy: kafkalog.PolicyNotNow}
	}
	return t.of[topic]
}

// ForRule reports whether a topic with a rule is compacted. It calls ask if that is not known, since a rule must not guess.
func (t *Table) ForRule(topic Topic, ask func() (bool, error)) (isCompacted bool, err error) {
	t.mu.Lock()
	policy := kafkalog.PolicyNotNow
	if e := t.of[topic]; e != nil {
		policy, e.hasRule = e.policy, true
	}
	t.mu.Unlock()
	if policy.IsKnown() {
		return policy == kafkalog.PolicyCompact, nil
	}
	isCompacted, err = ask()
	if err != nil {
		return false, err
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	e := t.add(topic)
	e.policy, e.hasRule = kafkalog.PolicyKeeps, true
	if isCompacted {
		e.policy = kafkalog.PolicyCompact
	}
	return isCompacted, nil
}

const (
	// roundPause is how long a topic with a rule can be compacted before Oncegate knows it.
	roundPause = 30 * time.Second
	// Each tenth round is a slow one. Only these ask about the other topics, which have got producer ids already.
	slowRounds = 10
	// maxIdle is the slow rounds without a write after which a topic without a rule is forgotten: a day.
	maxIdle = 288
)

// Watch notices the topics that become compacted, or whose policy could not be read at first. It returns when ctx ends.
func (t *Table) Watch(ctx context.Context, cluster *upstream.Cluster) {
	for round, failures := 1, 0; ; round++ {
		select {
		case <-time.After(roundPause):
		case <-ctx.Done():
			return
		}
		// Some services never answer, so the topics that wait for their first answer are soon left to the slow rounds.
		names := t.due(round%slowRounds == 0, failures < 2)
		if len(names) == 0 || cluster.LacksLogin() { // Oncegate then has no login to ask with
			continue
		}
		answers, err := kafkalog.AskPolicies(ctx, cluster, names) // other code reports that Kafka does not answer
		if failures++; err == nil {
			failures = 0
		}
		t.note(answers)
	}
}

// due returns the topics to ask about in a round. A slow round also forgets the idle ones.
func (t *Table) due(isSlow, withUnanswered bool) (names []string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for topic, e := range t.of {
		isDue := e.hasRule && e.policy.IsKnown() || withUnanswered && e.policy == kafkalog.PolicyNotNow
		if isSlow {
			if e.idle++; e.isUsed.Swap(false) {
				e.idle, isDue = 0, true
			}
		}
		switch {
		case e.idle >= maxIdle && !e.hasRule:
			delete(t.of, topic)
		case isDue && e.policy != kafkalog.PolicyCompact:
			names = append(names, topic.Name)
		}
	}
	slices.SortStableFunc(names, strings.Compare)
	return slices.Compact(names) // a topic that was created again has two ids
}

// note records the answers of a broker. If it forgets a topic, the next batch asks again, as the first one did.
func (t *Table) note(answers map[string]kafkalog.Policy) {
	const maxMisses = 3 // a broker that starts knows no topic
	t.mu.Lock()
	defer t.mu.Unlock()
	for topic, e := range t.of {
		switch answer, isAnswered := answers[topic.Name]; {
		case !isAnswered || e.policy == kafkalog.PolicyCompact:
		case answer.IsKnown(), answer == kafkalog.PolicyDenied, answer == kafkalog.PolicyUntold && !e.policy.IsKnown():
			e.policy, e.misses = answer, 0
		case e.misses+1 == maxMisses:
			delete(t.of, topic)
		default:
			e.misses++
		}
	}
}
