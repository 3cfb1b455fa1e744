package defaults

import (
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/oncegate/oncegate/test/clients"
	"github.com/oncegate/oncegate/test/kit/kafka"
	"github.com/oncegate/oncegate/test/kit/wait"
)

// purgeWithStreams runs Kafka Streams behind Oncegate's login, with the manual's line for it. Its repartition topic has no
// retention, so Streams must delete what it has read.
func purgeWithStreams(t *testing.T, cluster *kafka.Cluster) {
	kafka.RequireTools(t, clients.Streams.Missing())
	page, err := os.ReadFile("../../docs/security.md")
	must(t, err)
	line := regexp.MustCompile(`(?s)Kafka Streams.*?\n(LISTEN_ADMIN_REQUESTS=\S+)`).FindSubmatch(page)
	if line == nil {
		t.Fatal("the manual has no line for Kafka Streams")
	}
	g := startWithLogin(t, cluster, string(line[1]))
	control := startWithLogin(t, cluster, "LISTEN_ADMIN_REQUESTS=CreateTopics")
	writer := connect(t, cluster.Bootstrap())
	for topic, bootstrap := range map[string]string{"streamed": g.Bootstrap(), "streamed-control": control.Bootstrap()} {
		cluster.CreateTopic(t, topic, 1, nil)
		must(t, writer.ProduceSync(t.Context(), &kgo.Record{Topic: topic, Value: []byte("order")}).FirstErr())
		program, err := clients.Rekey(t.Context(), bootstrap, topic)
		must(t, err)
		t.Cleanup(func() {
			if err := program.Wait(); t.Failed() {
				t.Log(err)
			}
		})
	}
	isPurged := func(topic string) bool {
		topic += "-all-repartition"
		starts, _ := cluster.Admin().ListStartOffsets(t.Context(), topic)
		start, _ := starts.Lookup(topic, 0)
		return start.Offset > 0
	}
	if !wait.For(longest, func() bool { return strings.Contains(control.Log(t), "add DeleteRecords to") }) || isPurged("streamed-control") {
		t.Fatal("no verdict: without DeleteRecords, no deletion is refused")
	}
	if !wait.For(grace, func() bool { return isPurged("streamed") }) {
		t.Errorf("with %s, the repartition topic keeps what Streams has read", line[1])
	}
	if strings.Contains(g.Log(t), "to LISTEN_ADMIN_REQUESTS") {
		t.Error("Oncegate has refused a request")
	}
}
