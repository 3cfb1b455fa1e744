package cli

import (
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/IBM/sarama"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/cmd/oncegate/internal/clitest"
	"github.com/oncegate/oncegate/test/kit/fake"
)

// withPolicy returns a broker that creates no topic with a setting that isRefused names.
func withPolicy(t *testing.T, isRefused func(name, value string) bool) string {
	broker := fake.Start(t, kfake.NumBrokers(1), kfake.SeedTopics(1, "payments"),
		kfake.BrokerConfigs(map[string]string{"min.insync.replicas": "1", "message.max.bytes": "1048588"}))
	broker.ControlKey(int16(kmsg.CreateTopics), func(raw kmsg.Request) (kmsg.Response, error, bool) {
		broker.KeepControl()
		topic := raw.(*kmsg.CreateTopicsRequest).Topics[0]
		resp := raw.ResponseKind().(*kmsg.CreateTopicsResponse)
		resp.Topics = []kmsg.CreateTopicsResponseTopic{{Topic: topic.Topic, ErrorCode: int16(sarama.ErrPolicyViolation)}}
		return resp, nil, slices.ContainsFunc(topic.Configs, func(c kmsg.CreateTopicsRequestTopicConfig) bool { return isRefused(c.Name, *c.Value) })
	})
	return broker.ListenAddrs()[0]
}

func TestConflictsAreKeptWithinAServicesLimits(t *testing.T) {
	t.Parallel()
	const rule = "IDEMPOTENCY_KEYS=payments json:id enforce"
	for _, isRefused := range []func(name, value string) bool{
		func(name, _ string) bool { return name == "min.insync.replicas" },
		func(name, value string) bool {
			bytes, _ := strconv.Atoi(value)
			return name == "max.message.bytes" && bytes > 1048588
		},
	} {
		broker := withPolicy(t, isRefused)
		clitest.SetWithPorts(t, "UPSTREAM_BROKERS="+broker, rule)
		clitest.Expect(t, "check kafka", 0, "!refused")
		job := clitest.Producer(t, clitest.GateBefore(t, broker, rule))
		clitest.Produce(t, job, "payments", clitest.Payment("a", "1", 5, 0))
		clitest.Produce(t, job, "payments", clitest.Payment("a", "1", 6, 0))
		clitest.SetWithPorts(t, "UPSTREAM_BROKERS="+broker, rule)
		clitest.Expect(t, "check kafka --strict", 1, "open conflicts of payments: 1", "!don't fit")
	}
}

func TestNoRefusedCommandIsPrinted(t *testing.T) {
	t.Parallel()
	broker := withPolicy(t, func(name, value string) bool { return strings.HasPrefix(name, "retention.") && value == "-1" })
	clitest.SetWithPorts(t, "UPSTREAM_BROKERS="+broker, "IDEMPOTENCY_KEYS=payments json:id enforce")
	clitest.Expect(t, "check kafka", 1, "Kafka does not create the topic", "dead-letter=", "!kafka-topics.sh", "!--bootstrap-server")
}
