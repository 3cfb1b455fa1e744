package defaults

import (
	"context"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/oncegate/oncegate/test/clients"
	"github.com/oncegate/oncegate/test/kit/gate"
	"github.com/oncegate/oncegate/test/kit/kafka"
)

// TestAroundProducers has the programs that share a cluster or a sidecar with producers. Oncegate logs in to Kafka, as in the
// usual setup.
func TestAroundProducers(t *testing.T) {
	libraries := chosenOf(t, everyLibrary())
	cluster := kafka.Start(kafka.LogsFirst(t), kafka.Options{
		Version: kafka.V44, Brokers: 1, Steady: true,
		Listeners: map[string]string{loginListener: "SASL_PLAINTEXT"},
		Config: map[string]string{
			"sasl.enabled.mechanisms":                    "PLAIN",
			"listener.name.login.plain.sasl.jaas.config": `org.apache.kafka.common.security.plain.PlainLoginModule required user_oncegate="secret";`,
			"log.cleaner.backoff.ms":                     "200",
		},
	})
	t.Run("admin clients", func(t *testing.T) { startAdmins(t, cluster, libraries) })
	t.Run("Kafka Streams", func(t *testing.T) { purgeWithStreams(t, cluster) })
	t.Run("consumers", func(t *testing.T) { readCleanedTopics(t, cluster, libraries) })
}

// everyLibrary adds those libraries to allLibraries that have no producer with default settings. They run only with -full.
func everyLibrary() []library {
	all := allLibraries()
	for _, other := range clients.All {
		if !slices.ContainsFunc(all, func(l library) bool { return l.Name == other.Name }) {
			all = append(all, library{Library: other})
		}
	}
	return all
}

const loginListener = "LOGIN"

// startWithLogin runs an Oncegate that logs in to the cluster.
func startWithLogin(t *testing.T, cluster *kafka.Cluster, more ...string) *gate.Gate {
	t.Helper()
	login := []string{"UPSTREAM_SASL_MECHANISM=PLAIN", "UPSTREAM_SASL_USER=oncegate", "UPSTREAM_SASL_PASSWORD=secret"}
	return gate.Start(kafka.LogsFirst(t), binary, cluster.Addrs(loginListener), "127.0.0.1", append(login, more...)...)
}

// startAdmins checks that each admin client sees the same behind Oncegate's login as with Kafka alone.
func startAdmins(t *testing.T, cluster *kafka.Cluster, libraries []library) {
	const topic, refusal = "accounts", "to LISTEN_ADMIN_REQUESTS"
	cluster.CreateTopic(t, topic, 1, map[string]string{"cleanup.policy": "compact"})
	g := startWithLogin(t, cluster)
	want := []string{"listed true", "brokers 1", "policy compact"}
	for _, l := range libraries {
		if l.NoAdmin != "" {
			continue
		}
		t.Run(l.Name, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), longest)
			defer cancel()
			if got, err := l.StartAdmin(ctx, cluster.Bootstrap()[0], topic); err != nil || !slices.Equal(got, want) {
				t.Fatalf("no verdict: with Kafka alone, it prints %q: %v", got, err)
			}
			ctx, cancel = context.WithTimeout(t.Context(), grace)
			defer cancel()
			if got, err := l.StartAdmin(ctx, g.Bootstrap(), topic); err != nil || !slices.Equal(got, want) {
				t.Errorf("behind Oncegate, it prints %q: %v", got, err)
			}
		})
	}
	if strings.Contains(g.Log(t), refusal) {
		t.Error("Oncegate has refused a request")
	}
	// The control: this Oncegate does refuse admin requests.
	created, _ := kadm.NewClient(connect(t, []string{g.Bootstrap()})).CreateTopic(t.Context(), 1, 1, nil, "forbidden")
	if !strings.Contains(created.ErrMessage, refusal) {
		t.Errorf("no verdict: creating a topic gives %+v", created)
	}
}
