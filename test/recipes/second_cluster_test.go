package recipes

import (
	"fmt"
	"regexp"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/oncegate/oncegate/test/kit/kafka"
	"github.com/oncegate/oncegate/test/kit/redis"
)

// The steps of "After a disaster". The mirror has copied 200 of 250 payments when it stops. The producers move, and replay from
// the 100th on. Then the mirror comes back, and copies the other 50.
func TestASecondCluster(t *testing.T) {
	first, second := begin(t, "mvn"), kafka.Start(t, kafka.Options{Version: kafka.V44, Brokers: 1})
	_, section, _ := strings.Cut(readFile(t, "../../docs/troubleshooting.md"), "## After a disaster")
	settings := regexp.MustCompile("(?s)```text\n(.*?)```").FindStringSubmatch(section)[1]
	newTopic(t, second, "skipped", 1, nil)
	worker, both := newWorker(t, second, "mirrormaker"), sides(t, second, []string{
		"IDEMPOTENCY_KEYS=payments-* json:payment_id enforce compare=json:amount dead-letter=skipped",
		"IDEMPOTENCY_STORE=redis://" + redis.Start(t).Addr,
	})
	var meant []string
	for id := range 301 {
		meant = append(meant, fmt.Sprintf(`{"payment_id":"pay-%d","amount":5}`, id))
	}
	var copies [2]*topic
	for i, to := range both {
		name := "payments-" + to.name
		newTopic(t, first, name, 1, nil)
		copies[i] = newTopic(t, second, name, 1, nil)
		worker.write(t, name, fmt.Sprintf(`name=%s
connector.class=org.apache.kafka.connect.mirror.MirrorSourceConnector
key.converter=org.apache.kafka.connect.converters.ByteArrayConverter
value.converter=org.apache.kafka.connect.converters.ByteArrayConverter
topics=%[1]s
source.cluster.alias=first
target.cluster.alias=%[1]s
source.cluster.bootstrap.servers=%s
target.cluster.bootstrap.servers=%s
sync.topic.acls.enabled=false
replication.factor=1
offset-syncs.topic.replication.factor=1
%s`, name, first.Bootstrap()[0], second.Bootstrap()[0], replace(t, settings, "localhost:9092", to.bootstrap)))
		produce(t, first.Bootstrap()[0], name, meant[:200])
	}
	mirror := func(all []string) {
		p := worker.start(t)
		p.await(t, "it has copied all", func() bool {
			return count(all, copies[alone].names(t, value)).missing+count(all, copies[gated].names(t, value)).missing == 0
		})
		p.stop(t)
	}
	mirror(meant[:200])
	for i, to := range both {
		produce(t, first.Bootstrap()[0], copies[i].name, meant[200:250])
		produce(t, first.Bootstrap()[0], copies[i].name, meant[300:]) // it shows when the mirror has caught up
		produce(t, to.bootstrap, copies[i].name, meant[100:300])
	}
	mirror(meant)
	stopped(t, "… with a replay in the second cluster", count(meant, copies[alone].names(t, value)), count(meant, copies[gated].names(t, value)))
}

func produce(t *testing.T, bootstrap, topic string, values []string) {
	t.Helper()
	client, err := kgo.NewClient(kgo.SeedBrokers(bootstrap), kgo.DefaultProduceTopic(topic))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	var all []*kgo.Record
	for _, value := range values {
		all = append(all, kgo.StringRecord(value))
	}
	if err := client.ProduceSync(t.Context(), all...).FirstErr(); err != nil {
		t.Fatal(err)
	}
}
