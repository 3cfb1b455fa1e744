package auditing_test

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sr"
	"github.com/twmb/franz-go/pkg/sr/srfake"

	"github.com/oncegate/oncegate/cmd/oncegate/internal/clitest"
	"github.com/oncegate/oncegate/internal/audit/scan"
)

// mixedRecords have few different ids, in all formats. Some have none, and some are tombstones or
// new deliveries.
func mixedRecords() (all []kgo.Record) {
	random := rand.New(rand.NewPCG(1, 2))
	for range 300 {
		a, b := random.IntN(4), random.IntN(3)
		r := kgo.Record{Key: [][]byte{nil, {}, []byte("k"), []byte("l")}[random.IntN(4)], Value: [][]byte{
			nil, {}, []byte("text"), fmt.Appendf(nil, `{"id":%d,"a,b":%d}`, a, b), fmt.Appendf(nil, `{"id":"\u003%d"}`, a), []byte(`{"id":null}`),
			{0, 0, 0, 0, 1, byte(2 * a), byte(2 * b)}, {0x08, byte(a), 0x10, byte(b)},
		}[random.IntN(8)]}
		for _, name := range []string{"id", "id", "ce_id", "ce_source", "traceparent", "oncegate-again", "try"} {
			if n := random.IntN(10); n < 4 {
				r.Headers = append(r.Headers, kgo.RecordHeader{Key: name, Value: [][]byte{nil, {}, []byte("1"), []byte("2")}[n]})
			}
		}
		if r.Value == nil && r.Key != nil { // a rule stores the repeats behind a tombstone of their record key again
			r.Key = append(r.Key, '-')
		}
		all = append(all, r)
	}
	return all
}

// The same records go straight to Kafka, and through an Oncegate that enforces a rule. The audit of
// the first topic counts as many duplicates as the second one lacks.
func TestAuditCountsWhatEnforceLeavesOut(t *testing.T) {
	t.Parallel()
	registry := srfake.New()
	defer registry.Close()
	registry.SeedSchema("s", 1, 1, sr.Schema{Schema: `{"type":"record","name":"R","fields":[{"name":"id","type":"int"},{"name":"n","type":"int"}]}`})
	checks := []string{"header:id", "key", "rule:content", "record-key", "json:id", `json:id+json:a\,b`, "avro:id", "protobuf:1", "cloudevents", "header:id+content", "header:id+record-key"}
	topics, rules := []string{"direct"}, ""
	for i, by := range checks {
		topics = append(topics, fmt.Sprint("t", i))
		rules += fmt.Sprintf("t%d %s enforce;", i, strings.TrimPrefix(by, "rule:"))
	}
	broker := clitest.Broker(t, topics...)
	clitest.Set(t, "SCHEMA_REGISTRY_URL="+registry.URL(), "IDEMPOTENCY_DELIVERY_HEADERS=try")
	listen := clitest.GateBefore(t, broker, clitest.Environ(t).With("IDEMPOTENCY_KEYS="+rules, "IDEMPOTENCY_WINDOW=1h")...)
	gate, all := clitest.Producer(t, listen), mixedRecords()
	clitest.Produce(t, clitest.Producer(t, broker), "direct", all...)
	for i, by := range checks {
		clitest.Produce(t, gate, topics[i+1], all...)
		before, after := clitest.AuditJSON(t, broker, "direct", "--by", by), clitest.AuditJSON(t, broker, topics[i+1], "--by", by)
		leftOut, found := before.Records-after.Records, before.Found(scan.DuplicateByID)
		if leftOut == 0 || found != leftOut || before.Rule.LeftOut != leftOut || after.Found(scan.DuplicateByID) != 0 || before.WithoutID != after.WithoutID {
			t.Errorf("%s: Oncegate has left out %d records. Without it:\n%v\nWith it:\n%v", by, leftOut, &before, &after)
		}
		if by == "json:id" && !strings.Contains(before.String(), "so it may skip fewer") {
			t.Errorf("no note about the tombstones:\n%v", &before)
		}
	}
}
