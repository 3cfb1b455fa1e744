package cli

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/oncegate/oncegate/cmd/oncegate/internal/clitest"
	"github.com/oncegate/oncegate/internal/audit/scan"
	"github.com/oncegate/oncegate/test/kit/tier"
)

// A sensor sends equal readings, and a mirror copies the last ones again, in another batch.
func TestTimestampTellsCopiesFromEqualReadings(t *testing.T) {
	t.Parallel()
	broker := clitest.Broker(t, "direct", "timed", "untimed")
	gate := clitest.Producer(t, clitest.GateBefore(t, broker, "IDEMPOTENCY_KEYS=timed timestamp+content enforce; untimed content enforce window=1h"))
	var readings []kgo.Record
	first := time.Now().Add(-time.Minute)
	for i := range 10 {
		readings = append(readings, kgo.Record{Value: []byte("21.5"), Timestamp: first.Add(time.Duration(i) * time.Millisecond)})
	}
	for topic, want := range map[string]int64{"direct": 16, "timed": 10, "untimed": 1} {
		clitest.Produce(t, gate, topic, readings...)
		clitest.Produce(t, gate, topic, readings[4:]...)
		if got := clitest.AuditJSON(t, broker, topic).Records; got != want {
			t.Errorf("%s has %d records, want %d", topic, got, want)
		}
	}
	if r := clitest.AuditJSON(t, broker, "direct", "--by", "timestamp+content"); r.Found(scan.DuplicateByID) != 6 {
		t.Errorf("want 6 duplicates:\n%v", &r)
	}
}

// Two feeders send the same messages to a compacted topic. Each message has a record key of its own.
func TestCompactedEnforce_Slow(t *testing.T) {
	tier.SkipUnlessNamed(t)
	broker := clitest.Broker(t, "other")
	rules := map[string]int64{
		"record-key enforce compacted=enforce": 10, "key enforce compacted=enforce": 10,
		"record-key enforce compacted=skip": 20, "record-key enforce": 20, "key enforce": 20,
	}
	topicOf := strings.NewReplacer(" ", ".", "=", ".").Replace
	setting := "IDEMPOTENCY_KEYS="
	admin := kadm.NewClient(clitest.Producer(t, broker))
	for rule := range rules {
		setting += topicOf(rule) + " " + rule + ";"
		if _, err := admin.CreateTopic(t.Context(), 1, 1, map[string]*string{"cleanup.policy": new("compact")}, topicOf(rule)); err != nil {
			t.Fatal(err)
		}
	}
	var messages []kgo.Record
	for i := range 10 {
		messages = append(messages, kgo.Record{Key: fmt.Append(nil, "trade-", i), Value: []byte("sold")})
	}
	gate := clitest.GateBefore(t, broker, setting)
	for rule, want := range rules {
		clitest.Produce(t, clitest.Producer(t, gate), topicOf(rule), messages...)
		clitest.Produce(t, clitest.Producer(t, gate), topicOf(rule), messages...)
		if got := clitest.AuditJSON(t, broker, topicOf(rule)).Records; got != want {
			t.Errorf("%s: %d records, want %d", rule, got, want)
		}
	}
}
