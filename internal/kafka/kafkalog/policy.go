package kafkalog

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/IBM/sarama"
	"github.com/twmb/franz-go/pkg/kmsg"
)

const policy = "cleanup.policy"

// Policy is what a broker says when it is asked whether a topic is compacted.
type Policy uint8

const (
	PolicyUntold  Policy = iota // the service does not tell anybody
	PolicyDenied                // the user lacks DESCRIBE_CONFIGS on the topic
	PolicyNotNow                // a retriable error, as for a topic that the broker does not know
	PolicyKeeps                 // the topic is not compacted
	PolicyCompact               // it may also delete old records
)

// IsKnown reports whether the broker has told the policy.
func (p Policy) IsKnown() bool { return p == PolicyKeeps || p == PolicyCompact }

func policyIn(topic *kmsg.DescribeConfigsResponseResource) Policy {
	switch err := sarama.KError(topic.ErrorCode); {
	case err == sarama.ErrTopicAuthorizationFailed:
		return PolicyDenied
	case err != sarama.ErrNoError && !IsFinal(err):
		return PolicyNotNow
	}
	for _, one := range topic.Configs {
		switch {
		case one.Name != policy || one.Value == nil:
		case strings.Contains(*one.Value, "compact"):
			return PolicyCompact
		default:
			return PolicyKeeps
		}
	}
	return PolicyUntold
}

// AboutPolicy returns the DescribeConfigs request that Reader.Policy sends.
func AboutPolicy(topic string) *kmsg.DescribeConfigsRequest {
	return DescribeConfigsRequest([]string{topic}, policy)
}

// Policy asks for the topic's cleanup.policy. In place of PolicyNotNow, it returns the broker's error.
func (r *Reader) Policy(ctx context.Context) (Policy, error) {
	resp, err := r.Ask(ctx, AboutPolicy(r.Topic))
	if err != nil {
		return PolicyUntold, err
	}
	topics := resp.(*kmsg.DescribeConfigsResponse).Resources
	if len(topics) == 0 {
		return PolicyUntold, nil
	}
	if p := policyIn(&topics[0]); p != PolicyNotNow {
		return p, nil
	}
	return PolicyUntold, fmt.Errorf("can't get the settings of %s: %w", r.Topic, sarama.KError(topics[0].ErrorCode))
}

// Compacts reports whether the topic is compacted. known is false if the broker does not say.
func (r *Reader) Compacts(ctx context.Context) (compacts, known bool, err error) {
	p, err := r.Policy(ctx)
	return p == PolicyCompact, p.IsKnown(), err
}

// AskPolicies asks any broker for the cleanup.policy of many topics. After an error, it returns the answers so far.
func AskPolicies(ctx context.Context, b AnyBroker, topics []string) (map[string]Policy, error) {
	const topicsPerAsk = 500
	all := make(map[string]Policy)
	for some := range slices.Chunk(topics, topicsPerAsk) {
		resp, err := AskAny(ctx, b, DescribeConfigsRequest(some, policy), false)
		if err != nil {
			return all, err
		}
		for _, topic := range resp.(*kmsg.DescribeConfigsResponse).Resources {
			all[strings.Clone(topic.ResourceName)] = policyIn(&topic)
		}
	}
	return all, nil
}
