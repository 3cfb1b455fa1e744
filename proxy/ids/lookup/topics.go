package lookup

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"golang.org/x/sync/singleflight"

	"github.com/oncegate/oncegate/internal/ids/filling"
	"github.com/oncegate/oncegate/internal/kafka/kafkaid"
	"github.com/oncegate/oncegate/internal/kafka/kafkalog"
	"github.com/oncegate/oncegate/internal/recent"
	"github.com/oncegate/oncegate/upstream"
)

// This file asks the brokers for a topic's id and its cleanup.policy.

// Topics caches the ids of topics. A topic that is deleted and created again has another id, and none of the old messages.
type Topics struct {
	Cluster *upstream.Cluster
	Client  *kafkalog.LeaderClient
	// Seen returns the id that clients were last told, or zero.
	Seen func(name string) kafkaid.TopicID

	asking singleflight.Group
	mu     sync.Mutex
	known  recent.Map[string, knownTopic]
}

// knownTopic is a broker's answer about a topic's id.
type knownTopic struct {
	id      kafkaid.TopicID
	seen    kafkaid.TopicID // what Topics.Seen said then
	askedAt time.Time
}

// topicAge is how old a cached topic id may be at the start of a question. An outdated id does no harm if the caller sends its
// message anyway. Before any other answer, a broker is asked again.
const topicAge = time.Minute

var (
	errNoLogin  = errors.New("clients log in to the brokers themselves, so Oncegate can't ask them; set UPSTREAM_SASL_MECHANISM")
	errNoTopic  = errors.New("the brokers don't know the topic, don't show it to Oncegate's user, or are older than Kafka 2.8")
	errNewTopic = errors.New("the topic was created again")
	errNoPolicy = errors.New("the broker does not tell whether the topic is compacted")
)

// askTime limits a request that several questions share.
const askTime = 3 * time.Second

// idOf returns a topic's id, as a broker has told it at or after since. It asks a broker if the cached answer is older, or if
// clients were told another id meanwhile. So the caller chooses how sure it must be that the topic was not created again.
func (t *Topics) idOf(ctx context.Context, name string, since time.Time) (kafkaid.TopicID, error) {
	seen := t.Seen(name)
	t.mu.Lock()
	known, _ := t.known.Get(name)
	t.mu.Unlock()
	if known.seen != seen {
		known = knownTopic{}
	}
	for known.askedAt.Before(since) { // a request that is shared may have begun too early
		select {
		case answer := <-t.asking.DoChan(name, func() (any, error) { return t.ask(name, seen) }):
			if answer.Err != nil {
				return kafkaid.NoTopicID, answer.Err
			}
			known = answer.Val.(knownTopic)
		case <-ctx.Done():
			return kafkaid.NoTopicID, fmt.Errorf("the brokers don't answer: %w", ctx.Err())
		}
	}
	return known.id, nil
}

// ask asks a broker for a topic's id, and caches it with seen, the id that clients were last told. It has its own
// timeout, since several questions share the request, and one that is cancelled must not end it for the others.
func (t *Topics) ask(name string, seen kafkaid.TopicID) (known knownTopic, err error) {
	if t.Cluster.LacksLogin() { // the brokers ask for a login, and Oncegate has none
		return known, errNoLogin
	}
	ctx, cancel := context.WithTimeout(context.Background(), askTime)
	defer cancel()
	known = knownTopic{seen: seen, askedAt: time.Now()}
	kafka := filling.Kafka{Client: t.Client, Cluster: t.Cluster}
	if known.id, err = kafka.IDOf(ctx, name); err != nil {
		return known, fmt.Errorf("the brokers don't answer: %w", err)
	} else if known.id == kafkaid.NoTopicID {
		return known, errNoTopic
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.known.Min = 1000
	t.known.Put(name, known)
	return known, nil
}

// askPolicy asks a broker whether a topic is compacted. It returns an error if the broker does not tell, since a wrong "no" could
// make the caller drop a record key's last value.
func (t *Topics) askPolicy(ctx context.Context, name string) (bool, error) {
	answers, err := kafkalog.AskPolicies(ctx, t.Cluster, []string{name})
	if !answers[name].IsKnown() {
		return false, errors.Join(errNoPolicy, err)
	}
	return answers[name] == kafkalog.PolicyCompact, nil
}
