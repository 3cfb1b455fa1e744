package upstream

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/IBM/sarama"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/internal/kafka/kafkalog"
	"github.com/oncegate/oncegate/internal/kafka/leaders"
	"github.com/oncegate/oncegate/internal/recent"
	"github.com/oncegate/oncegate/upstream/dial"
)

// This file finds the leaders for dead letters, for filling, and for all other reading of logs. Package leaders decides.

// leaderTable remembers the leaders of the topics that were last used, with their epochs.
type leaderTable struct {
	lateWitnesses atomic.Int32 // lookups whose witnesses have not answered within witnessPatience, and still may

	mu        sync.Mutex
	topics    recent.Map[string, leaders.Known]
	witnesses [2]string // the addresses that have last answered as such
}

func newKnownTopics() recent.Map[string, leaders.Known] {
	return recent.Map[string, leaders.Known]{Min: 2 * maxWatched}
}

func (t *leaderTable) get(topic string) leaders.Known {
	t.mu.Lock()
	defer t.mu.Unlock()
	known, _ := t.topics.Get(topic)
	return known
}

func (t *leaderTable) change(topic string, f func(*leaders.Known)) {
	t.mu.Lock()
	defer t.mu.Unlock()
	known, _ := t.topics.Get(topic)
	f(&known)
	if len(known.Leaders) > 0 { // names that no broker knows must not displace others
		t.topics.Put(topic, known)
	}
}

func (t *leaderTable) forget() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.topics = newKnownTopics()
}

// firstWitness returns the index of the address to begin with. One that has answered before has a link, and hardly hangs.
func (t *leaderTable) firstWitness(addrs []string) int {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, addr := range t.witnesses {
		if i := slices.Index(addrs, addr); i >= 0 {
			return i
		}
	}
	return 0
}

func (t *leaderTable) noteWitness(addr string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if addr != t.witnesses[0] {
		t.witnesses = [2]string{addr, t.witnesses[0]}
	}
}

// topicAnswer is a broker's answer, with its error code for the topic.
type topicAnswer struct {
	leaders.Answer
	code sarama.KError
}

func askForLeaders(topic string) linkCall[topicAnswer] {
	return func(ctx context.Context, l *link) (topicAnswer, error) {
		r, err := l.metadata(ctx, AboutTopics(l.offered.Nearest(kmsg.Metadata, withTopicIDs), []string{topic}))
		switch {
		case err != nil:
			return topicAnswer{}, err
		case len(r.Brokers) == 0:
			return topicAnswer{}, errNoBrokers
		case len(r.Topics) != 1:
			return topicAnswer{}, sarama.ErrIncompleteResponse
		}
		a := leaders.Answer{Topic: kafkalog.LeadersIn(&r.Topics[0]), From: l.addr, Brokers: kafkalog.BrokersIn(r)}
		return topicAnswer{a, sarama.KError(r.Topics[0].ErrorCode)}, nil
	}
}

// lookUp implements kafkalog.Brokers.LookUp. It takes at most Config.DialTimeout.
func (c *Cluster) lookUp(ctx context.Context, begin firstBroker, q leaders.Question) (found leaders.Topic, err error) {
	ctx, cancel := context.WithTimeout(ctx, c.cfg.DialTimeout)
	defer cancel()
	defer context.AfterFunc(c.life, cancel)()
	first, err := askSome(ctx, c, c.wantedID(), begin, askForLeaders(q.Topic))
	if err != nil {
		return found, err
	}
	answers := []leaders.Answer{first.Answer}
	if !c.leaders.get(q.Topic).Trusts(q, first.Answer) {
		answers = c.awaitWitnesses(ctx, q.Topic, answers)
	}
	c.leaders.change(q.Topic, func(k *leaders.Known) { found = k.Decide(q, answers) })
	if len(found.Leaders) == 0 {
		return found, cmp.Or(first.code, sarama.ErrUnknownTopicOrPartition)
	}
	c.watch.setLeaders(q.Topic, found)
	return found, nil
}

// witnessPatience is how long a lookup waits for a witness. If that hangs, it is the broker that has failed, and the first
// answer is right.
const witnessPatience = time.Second

// awaitWitnesses adds the answers of other brokers, as far as they come in time.
func (c *Cluster) awaitWitnesses(ctx context.Context, topic string, answers []leaders.Answer) []leaders.Answer {
	// A thousand topics must not each wait for the same hanging broker.
	for c.leaders.lateWitnesses.Load() == 0 {
		addrs := leaders.Witnesses(answers)
		if len(addrs) == 0 {
			break
		}
		a, ok := c.awaitWitness(ctx, topic, addrs)
		if !ok {
			break
		}
		answers = append(answers, a)
	}
	return answers
}

// awaitWitness returns the answer of one of some brokers. If that comes too late, it serves the next lookup: a login over a
// long distance may always take longer than witnessPatience.
func (c *Cluster) awaitWitness(ctx context.Context, topic string, addrs []string) (_ leaders.Answer, ok bool) {
	try := func(ctx context.Context, addr string) (topicAnswer, error) {
		return askAt(ctx, c, c.wantedID(), addr, askForLeaders(topic))
	}
	answered := make(chan leaders.Answer, 1)
	isLate := make(chan struct{})
	timer := time.AfterFunc(witnessPatience, func() {
		c.leaders.lateWitnesses.Add(1)
		close(isLate)
	})
	go func() {
		defer close(answered)
		a, _, errs := dial.First(c.life, addrs, c.leaders.firstWitness(addrs), try, func(topicAnswer) {})
		if !timer.Stop() {
			c.leaders.change(topic, func(k *leaders.Known) { k.Note(a.Topic) })
			c.leaders.lateWitnesses.Add(-1)
		}
		if errs == nil {
			c.leaders.noteWitness(a.From)
			answered <- a.Answer
		}
	}()
	select {
	case a, ok := <-answered:
		return a, ok
	case <-isLate:
	case <-ctx.Done():
	}
	return leaders.Answer{}, false
}
