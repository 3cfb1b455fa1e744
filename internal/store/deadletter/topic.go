package deadletter

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/internal/kafka/kafkaerr"
	"github.com/oncegate/oncegate/internal/kafka/kafkalog"
	"github.com/oncegate/oncegate/internal/kafka/versions"
	"github.com/oncegate/oncegate/internal/kafka/wire"
)

// Dialer connects to brokers with Oncegate's own TLS and login. An *upstream.Dialer is one.
type Dialer interface {
	Dial(ctx context.Context, addr string) (net.Conn, error)
	Ask(ctx context.Context, conn net.Conn, req kmsg.Request) (kmsg.Response, error)
	Authenticates() bool
	Mechanisms(ctx context.Context, addr string) []string
}

// Kafka says how to reach a cluster.
type Kafka struct {
	Brokers []string // bootstrap addresses
	Dialer  Dialer
	// Cluster answers all that needs no leader. A command that runs once has none, and asks at the bootstrap addresses.
	Cluster interface {
		kafkalog.AnyBroker
		Guarded() bool
	}
}

// Problem is a reason why a topic can't take dead letters, or not all of them.
type Problem struct {
	What, Remedy string
	Fatal        bool // no dead letter can be written
}

func (p *Problem) Error() string { return p.What + "; " + p.Remedy }

// Check returns the problems of topic as the dead-letter topic of sources. It changes nothing in
// the cluster. An error means that the brokers could not be reached, or did not respond.
func (k Kafka) Check(ctx context.Context, topic string, sources ...string) ([]Problem, error) {
	t, err := k.describe(ctx, topic, false)
	if p, ok := errors.AsType[*Problem](err); ok {
		return []Problem{*p}, nil
	}
	if err != nil {
		return nil, err
	}
	if p := t.problem(); p != nil {
		return []Problem{*p}, nil
	}
	for _, source := range sources {
		from, err := k.describe(ctx, source, false)
		if err != nil {
			return nil, err
		}
		if from.maxBytes > 0 && t.maxBytes < from.maxBytes+Headroom {
			return []Problem{{
				What:   fmt.Sprintf("the largest messages of %s don't fit into the dead-letter topic %s, so their repeats get retriable errors", source, topic),
				Remedy: fmt.Sprintf("set max.message.bytes=%d on %s", from.maxBytes+Headroom, topic),
			}}, nil
		}
	}
	return nil, nil
}

// topicInfo is what the brokers report about a topic.
type topicInfo struct {
	name      string
	missing   bool
	creates   string           // if it is missing: auto.create.topics.enable, "" if it is not known
	forbidden bool             // Oncegate's user may not write to it
	policy    string           // cleanup.policy, "" if it is not known
	maxBytes  int              // max.message.bytes, 0 if it is not known
	leaders   map[int32]string // see leadersIn
}

// problem returns the worst problem of a dead-letter topic, or nil if it has none.
func (t *topicInfo) problem() *Problem {
	p := Problem{What: "the dead-letter topic " + t.name}
	switch {
	case t.forbidden:
		p = Problem{"Oncegate's user may not write to " + p.What, "give it WRITE and DESCRIBE_CONFIGS on the topic", true}
	case t.missing && t.creates == "false":
		p = Problem{p.What + " does not exist, and Kafka does not create it", "create it", true}
	case t.missing:
		p = Problem{p.What + " does not exist; Oncegate will ask Kafka to create it, with the brokers' defaults", "create it, with a retention that leaves you time to notice a wrong rule", false}
	case strings.Contains(t.policy, "compact"):
		p = Problem{p.What + " is compacted, so Kafka would delete dead letters that share a record key", "set cleanup.policy=delete on it", true}
	case t.policy == "":
		p = Problem{"Kafka does not tell whether " + p.What + " is compacted; if it is, dead letters are lost", "give Oncegate's user DESCRIBE_CONFIGS on the topic", false}
	default:
		return nil
	}
	return &p
}

var errNoLogin = &Problem{
	What:   "Kafka asks for a login, and Oncegate has no user of its own to write dead letters with",
	Remedy: "set UPSTREAM_SASL_MECHANISM, or remove dead-letter= from the rule",
	Fatal:  true,
}

// ask sends a request that any broker can answer. For another, see upstream.Cluster.Ask.
func (k Kafka) ask(ctx context.Context, req kmsg.Request, another bool) (kmsg.Response, error) {
	if k.Cluster != nil && k.Cluster.Guarded() {
		return nil, errNoLogin
	}
	if k.Cluster != nil {
		return kafkalog.AskAny(ctx, k.Cluster, req, another)
	}
	return firstOf(ctx, k.Brokers, func(ctx context.Context, addr string) (kmsg.Response, error) {
		resp, err := k.askAt(ctx, addr, req)
		if err != nil && !isLacking(err) && !k.Dialer.Authenticates() && len(k.Dialer.Mechanisms(ctx, addr)) > 0 {
			return nil, errNoLogin
		}
		return resp, err
	})
}

// firstOf asks a few brokers at once, and returns the first response, or all errors.
func firstOf[B any](ctx context.Context, brokers []B, ask func(context.Context, B) (kmsg.Response, error)) (kmsg.Response, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	responses, errs := make(chan kmsg.Response, len(brokers)), make([]error, len(brokers))
	for i, b := range brokers {
		go func() {
			resp, err := ask(ctx, b)
			errs[i] = err
			responses <- resp
		}()
	}
	for range brokers {
		if resp := <-responses; resp != nil {
			return resp, nil
		}
	}
	return nil, errors.Join(errs...)
}

func (k Kafka) askAt(ctx context.Context, addr string, req kmsg.Request) (kmsg.Response, error) {
	conn, err := k.Dialer.Dial(ctx, addr)
	if err != nil {
		return nil, err
	}
	defer conn.Close()
	resp, err := k.Dialer.Ask(ctx, conn, req)
	if err != nil {
		return nil, fmt.Errorf("broker %s: %w", addr, err)
	}
	return resp, nil
}

func isLacking(err error) bool {
	_, is := errors.AsType[*versions.Lack](err)
	return is
}

// metadata returns a response about one topic. If create is set, the broker may create the topic, as it would for any producer.
func (k Kafka) metadata(ctx context.Context, topic string, create, another bool) (*kmsg.MetadataResponse, error) {
	req := kmsg.NewPtrMetadataRequest()
	req.Version = 8
	req.AllowAutoTopicCreation = create
	req.IncludeTopicAuthorizedOperations = true
	req.Topics = []kmsg.MetadataRequestTopic{{Topic: &topic}}
	raw, err := k.ask(ctx, req, another)
	if err != nil {
		return nil, err
	}
	resp := raw.(*kmsg.MetadataResponse)
	if len(resp.Topics) != 1 || len(resp.Brokers) == 0 {
		return nil, fmt.Errorf("the broker does not describe the topic %s", topic)
	}
	return resp, nil
}

// describe returns a topic's details. For create, see metadata.
func (k Kafka) describe(ctx context.Context, topic string, create bool) (topicInfo, error) {
	t := topicInfo{name: topic}
	if err := k.checkVersions(ctx); err != nil {
		return t, err
	}
	resp, err := k.metadata(ctx, topic, create, false)
	if err == nil && resp.Topics[0].ErrorCode == wire.UnknownTopicOrPartition { // that broker may be out of date
		resp, err = k.metadata(ctx, topic, create, true)
	}
	if err != nil {
		return t, err
	}
	switch code := resp.Topics[0].ErrorCode; code {
	case wire.None:
	case wire.TopicAuthorizationFailed:
		t.forbidden = true
		return t, nil
	case wire.UnknownTopicOrPartition, wire.LeaderNotAvailable:
		t.missing = true
		t.creates = k.autoCreates(ctx, resp.Brokers)
		return t, nil
	default:
		return t, fmt.Errorf("topic %s: %w", topic, kafkaerr.FromCode(code))
	}
	t.leaders = leadersIn(resp)
	t.forbidden = lacksWrite(resp.Topics[0].AuthorizedOperations)
	described, err := k.ask(ctx, kafkalog.DescribeConfigsRequest([]string{topic}, "cleanup.policy", "max.message.bytes"), false)
	if isLacking(err) {
		return t, nil
	}
	if err != nil {
		return t, fmt.Errorf("the settings of %s: %w", topic, err)
	}
	settings := settingsIn(described)
	t.policy = settings["cleanup.policy"]
	t.maxBytes, _ = strconv.Atoi(settings["max.message.bytes"])
	return t, nil
}

// checkVersions returns an error if the broker would refuse the producer's requests.
func (k Kafka) checkVersions(ctx context.Context) error {
	resp, err := k.ask(ctx, kmsg.NewPtrApiVersionsRequest(), false)
	if err != nil {
		return err
	}
	return versions.In(resp.(*kmsg.ApiVersionsResponse)).CheckDeadLetters()
}

// lacksWrite reports whether a list of rights lacks WRITE. A user who gets a list may describe the
// topic, so a list without DESCRIBE carries no information.
func lacksWrite(rights int32) bool {
	return rights > 0 && rights&(1<<kmsg.ACLOperationDescribe) != 0 && rights&(1<<kmsg.ACLOperationWrite) == 0
}

// autoCreates returns the brokers' auto.create.topics.enable, "" if they do not tell. A broker tells only its own settings. So
// two are asked, of which one may have failed.
func (k Kafka) autoCreates(ctx context.Context, brokers []kmsg.MetadataResponseBroker) string {
	const name = "auto.create.topics.enable"
	resp, err := firstOf(ctx, brokers[:min(2, len(brokers))], func(ctx context.Context, b kmsg.MetadataResponseBroker) (kmsg.Response, error) {
		req := kafkalog.DescribeConfigsRequest([]string{strconv.Itoa(int(b.NodeID))}, name)
		req.Resources[0].ResourceType = kmsg.ConfigResourceTypeBroker
		return k.askAt(ctx, addrOf(b), req)
	})
	if err != nil {
		return ""
	}
	return settingsIn(resp)[name]
}

// settingsIn returns the settings in a DescribeConfigs response, as far as the user may see them.
func settingsIn(resp kmsg.Response) map[string]string {
	all := make(map[string]string)
	for _, r := range resp.(*kmsg.DescribeConfigsResponse).Resources {
		for _, one := range r.Configs {
			if one.Value != nil {
				all[one.Name] = *one.Value
			}
		}
	}
	return all
}
