package cli

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"go.uber.org/zap"

	"github.com/oncegate/oncegate/internal/audit/scan"
	"github.com/oncegate/oncegate/internal/config"
	"github.com/oncegate/oncegate/test/kit/kafka"
	"github.com/oncegate/oncegate/test/kit/tier"
	"github.com/oncegate/oncegate/test/kit/wait"
)

// gateBefore runs an Oncegate until the test ends, and returns its address.
func gateBefore(t *testing.T, broker string, settings ...string) string {
	t.Helper()
	port, err := kafka.FreePorts(4)
	if err != nil {
		t.Fatal(err)
	}
	listen := fmt.Sprintf("127.0.0.1:%d", port)
	settings = append(settings, "UPSTREAM_BROKERS="+broker, "LISTEN_ADDRESS="+listen, "BROKER_LISTEN_COUNT=1", fmt.Sprintf("ADMIN_ADDRESS=127.0.0.1:%d", port+3))
	cfg, _, err := config.Load(settings)
	if err != nil {
		t.Fatal(err)
	}
	served := make(chan error, 1)
	go func() { served <- serve(t.Context(), &cfg, zap.NewNop()) }()
	t.Cleanup(func() { <-served })
	client := auditProducer(t, listen)
	wait.Until(t, "it listens", func() bool { return client.Ping(t.Context()) == nil })
	return listen
}

// A sensor sends equal readings, and a mirror copies the last ones again, in another batch.
func TestTimestampTellsCopiesFromEqualReadings(t *testing.T) {
	broker := auditBroker(t, "direct", "timed", "untimed")
	gate := auditProducer(t, gateBefore(t, broker, "IDEMPOTENCY_KEYS=timed timestamp+content enforce; untimed content enforce window=1h"))
	var readings []kgo.Record
	first := time.Now().Add(-time.Minute)
	for i := range 10 {
		readings = append(readings, kgo.Record{Value: []byte("21.5"), Timestamp: first.Add(time.Duration(i) * time.Millisecond)})
	}
	for topic, want := range map[string]int64{"direct": 16, "timed": 10, "untimed": 1} {
		produceForAudit(t, gate, topic, readings...)
		produceForAudit(t, gate, topic, readings[4:]...)
		if got := auditJSON(t, broker, topic).Records; got != want {
			t.Errorf("%s has %d records, want %d", topic, got, want)
		}
	}
	if r := auditJSON(t, broker, "direct", "--by", "timestamp+content"); r.Found(scan.DuplicateByKey) != 6 {
		t.Errorf("want 6 duplicates:\n%v", &r)
	}
}

// Two feeders send the same messages to a compacted topic. Each message has a record key of its own.
func TestCompactedEnforce_Slow(t *testing.T) {
	tier.SkipUnlessNamed(t)
	broker := auditBroker(t, "other")
	rules := map[string]int64{
		"record-key enforce compacted=enforce": 10, "key enforce compacted=enforce": 10,
		"record-key enforce compacted=skip": 20, "record-key enforce": 20, "key enforce": 20,
	}
	topicOf := strings.NewReplacer(" ", ".", "=", ".").Replace
	setting := "IDEMPOTENCY_KEYS="
	admin := kadm.NewClient(auditProducer(t, broker))
	for rule := range rules {
		setting += topicOf(rule) + " " + rule + ";"
		if _, err := admin.CreateTopic(t.Context(), 1, 1, map[string]*string{"cleanup.policy": kadm.StringPtr("compact")}, topicOf(rule)); err != nil {
			t.Fatal(err)
		}
	}
	var messages []kgo.Record
	for i := range 10 {
		messages = append(messages, kgo.Record{Key: fmt.Append(nil, "trade-", i), Value: []byte("sold")})
	}
	gate := gateBefore(t, broker, setting)
	for rule, want := range rules {
		produceForAudit(t, auditProducer(t, gate), topicOf(rule), messages...)
		produceForAudit(t, auditProducer(t, gate), topicOf(rule), messages...)
		if got := auditJSON(t, broker, topicOf(rule)).Records; got != want {
			t.Errorf("%s: %d records, want %d", rule, got, want)
		}
	}
}
