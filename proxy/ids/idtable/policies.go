package idtable

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/oncegate/oncegate/internal/kafka/kafkalog"
	"github.com/oncegate/oncegate/upstream"
)

// This file remembers which topics are compacted. A topic's first batch asks. After that, WatchPolicies does, so that no
// write waits for a broker that it does not need.

// knownPolicy is what a broker has said of a topic's cleanup.policy.
type knownPolicy struct {
	name        string
	isCompacted bool // it stays true, since consumers may still rely on last values
	misses      int  // how often in a row a broker has not known the topic
}

// policyPause is how long a topic can be compacted before Oncegate knows it.
const policyPause = 30 * time.Second

// IsCompacted reports whether a batch's topic is compacted. It calls ask if that is not known.
func (k *Keys) IsCompacted(kb *Batch, ask func() (bool, error)) (bool, error) {
	k.mu.Lock()
	known, isKnown := k.policies[kb.TopicID]
	k.mu.Unlock()
	if isKnown {
		return known.isCompacted, nil
	}
	isCompacted, err := ask()
	if err != nil {
		return false, err
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	k.policies[kb.TopicID] = knownPolicy{name: kb.Topic, isCompacted: isCompacted}
	return isCompacted, nil
}

// WatchPolicies notices the topics that become compacted. It returns when ctx ends. k may be nil.
func (k *Keys) WatchPolicies(ctx context.Context, cluster *upstream.Cluster) {
	for k != nil {
		select {
		case <-time.After(policyPause):
		case <-ctx.Done():
			return
		}
		if !cluster.Guarded() { // otherwise Oncegate has no login to ask with
			answers, _ := kafkalog.AskPolicies(ctx, cluster, k.uncompactedTopics()) // other code reports that Kafka does not answer
			k.notePolicies(answers)
		}
	}
}

func (k *Keys) uncompactedTopics() []string {
	k.mu.Lock()
	defer k.mu.Unlock()
	var names []string
	for _, known := range k.policies {
		if !known.isCompacted {
			names = append(names, known.name)
		}
	}
	slices.SortStableFunc(names, strings.Compare)
	return slices.Compact(names) // a topic that was created again has two ids
}

// notePolicies records the answers of a broker. If it forgets a topic, the next batch asks again, as the first one did.
func (k *Keys) notePolicies(answers map[string]kafkalog.Policy) {
	const maxMisses = 3 // a broker that starts knows no topic
	k.mu.Lock()
	defer k.mu.Unlock()
	for id, known := range k.policies {
		answer, isAnswered := answers[known.name]
		if !isAnswered || known.isCompacted {
			continue
		}
		known.misses++
		if answer.IsKnown() {
			known.isCompacted, known.misses = answer == kafkalog.PolicyCompact, 0
		}
		k.policies[id] = known
		if answer == kafkalog.PolicyDenied || known.misses == maxMisses {
			delete(k.policies, id)
		}
	}
}
