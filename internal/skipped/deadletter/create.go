package deadletter

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"strconv"

	"github.com/IBM/sarama"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/internal/ids/match"
	"github.com/oncegate/oncegate/internal/kafka/kafkaerr"
	"github.com/oncegate/oncegate/internal/kafka/kafkalog"
)

// newTopic returns the topic that keeps the conflicts of from. It is as durable as from, and takes messages of the same size. It
// inherits what from inherits, since a service may let nobody set that.
func newTopic(from *topicInfo, hasHeadroom bool) kmsg.CreateTopicsRequestTopic {
	t := kmsg.CreateTopicsRequestTopic{Topic: match.OwnLetters(from.name), NumPartitions: 1, ReplicationFactor: -1}
	set := func(name, value string) {
		if value != "" {
			t.Configs = append(t.Configs, kmsg.CreateTopicsRequestTopicConfig{Name: name, Value: &value})
		}
	}
	set("cleanup.policy", "delete")
	set("retention.ms", "-1")
	set("retention.bytes", "-1")
	set("message.timestamp.type", "LogAppendTime")
	set("min.insync.replicas", from.ownSettings["min.insync.replicas"])
	if hasHeadroom && from.maxBytes > 0 {
		set("max.message.bytes", strconv.Itoa(from.maxBytes+Headroom))
	} else {
		set("max.message.bytes", from.ownSettings["max.message.bytes"])
	}
	if from.replicas > 0 {
		t.ReplicationFactor = int16(from.replicas)
	}
	return t
}

// create asks the controller for the missing topics, each with its source. Unless isReal is set, it only asks whether that would
// work. It returns a problem for each topic that is refused for good.
func (k Kafka) create(ctx context.Context, cluster *kmsg.MetadataResponse, missing map[string]*topicInfo, isReal bool) (problems []OwnProblem, _ error) {
	refusals, err := k.tryCreate(ctx, cluster, missing, isReal, true)
	// The source may have the largest size that its service allows.
	again := make(map[string]*topicInfo)
	maps.DeleteFunc(refusals, func(name string, why error) bool {
		if missing[name].maxBytes > 0 && !errors.Is(why, sarama.ErrTopicAuthorizationFailed) {
			again[name] = missing[name]
		}
		return again[name] != nil
	})
	more, moreErr := k.tryCreate(ctx, cluster, again, isReal, false)
	maps.Copy(refusals, more)
	for name, why := range refusals {
		problems = append(problems, notCreated(missing[name], why))
	}
	return problems, errors.Join(err, moreErr)
}

// tryCreate sends one request for create. It returns the reason for each topic that is refused for good.
func (k Kafka) tryCreate(ctx context.Context, cluster *kmsg.MetadataResponse, missing map[string]*topicInfo, isReal, hasHeadroom bool) (map[string]error, error) {
	refusals := make(map[string]error)
	if len(missing) == 0 {
		return refusals, nil
	}
	req := &kmsg.CreateTopicsRequest{Version: 4, TimeoutMillis: 5000, ValidateOnly: !isReal}
	for _, from := range missing {
		req.Topics = append(req.Topics, newTopic(from, hasHeadroom))
	}
	resp, err := k.askController(ctx, cluster, req)
	if isLacking(err) {
		for name := range missing {
			refusals[name] = err
		}
		return refusals, nil
	}
	if err != nil {
		return refusals, err
	}
	for _, t := range resp.(*kmsg.CreateTopicsResponse).Topics {
		switch why := kafkaerr.FromCode(t.ErrorCode); {
		case why == nil, errors.Is(why, sarama.ErrTopicAlreadyExists), missing[t.Topic] == nil:
		case !kafkalog.IsFinal(why), errors.Is(why, sarama.ErrInvalidReplicationFactor): // with ZooKeeper, a broker may only be down
			err = fmt.Errorf("the topic %s can't be created now: %w", t.Topic, why)
		case t.ErrorMessage != nil:
			refusals[t.Topic] = fmt.Errorf("%w (%s)", why, *t.ErrorMessage)
		default:
			refusals[t.Topic] = why
		}
	}
	return refusals, err
}

// askController sends a request to the controller. With ZooKeeper, other brokers don't pass it on.
func (k Kafka) askController(ctx context.Context, cluster *kmsg.MetadataResponse, req kmsg.Request) (resp kmsg.Response, err error) {
	addr, isKnown := kafkalog.BrokersIn(cluster)[cluster.ControllerID]
	if !isKnown {
		return kafkalog.AskAny(ctx, k.Cluster, req, false)
	}
	var client kafkalog.LeaderClient
	defer client.Close()
	err = kafkalog.RunAt(ctx, &client, k.Cluster.Leaders().As(clientID), "", addr, func(controller *kafkalog.Reader) (err error) {
		resp, err = controller.Ask(ctx, req)
		return err
	})
	return resp, err
}

// notCreated returns the problem that Kafka does not create the topic for the conflicts of from. It has no command to create the
// topic, since Kafka would refuse that, too.
func notCreated(from *topicInfo, why error) OwnProblem {
	if errors.Is(why, sarama.ErrTopicAuthorizationFailed) {
		return lacksRights(from, "create")
	}
	p := OwnProblem{Source: from.name}
	p.What, p.Fatal = fmt.Sprintf("Kafka does not create the topic %s: %v", match.OwnLetters(from.name), why), true
	p.Remedy = "create it in your service's console, with cleanup.policy=delete and retention.ms=-1; " +
		"if the service has no endless retention, name a topic of your own with dead-letter= in the rule"
	return p
}
