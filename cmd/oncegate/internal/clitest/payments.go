package clitest

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/oncegate/oncegate/cmd/oncegate/internal/find"
	"github.com/oncegate/oncegate/test/kit/fake"
)

// PaymentsRule is the usual rule of the topic payments.
const PaymentsRule = "payments json:id enforce compare=json:amount+json:account dead-letter=left-out"

// Commands about that topic, or their starts.
const (
	FindPayments    = "find --topic payments "
	RestorePayments = "restore --topic payments "
	RestoreLetter   = RestorePayments + "--letter "
	ListConflicts   = RestorePayments + "--conflicts --dry-run"
)

// LastWeek is a time for Payment.
const LastWeek = -8 * 24 * time.Hour / time.Second

// Payment returns a payment that was sent some seconds after an hour ago.
func Payment(id, account string, amount int, second time.Duration) kgo.Record {
	at := time.Now().Add(-time.Hour + second*time.Second)
	value := fmt.Sprintf(`{"id":%q,"account":%q,"amount":%d,"sent":%d}`, id, account, amount, at.UnixNano())
	return kgo.Record{Key: []byte(account), Value: []byte(value), Timestamp: at}
}

// LetterOf returns the dead letter of a payment whose original is at 0/first.
func LetterOf(r kgo.Record, first int, differs bool) kgo.Record {
	const added = "topic=payments,partition=0,timestamp=%d,rule=payments json:id,first-partition=0,first-offset=%d,differs=%t"
	for field := range strings.SplitSeq(fmt.Sprintf(added, r.Timestamp.UnixMilli(), first, differs), ",") {
		name, text, _ := strings.Cut(field, "=")
		r.Headers = append(r.Headers, kgo.RecordHeader{Key: "oncegate-left-out-" + name, Value: []byte(text)})
	}
	return r
}

// RuledPayments starts a broker and an Oncegate, and gives the commands their settings. send writes through that Oncegate.
func RuledPayments(t *testing.T, rule string) (broker string, send func(...kgo.Record)) {
	t.Helper()
	broker = Broker(t, "payments", "left-out")
	gate := Producer(t, GateBefore(t, broker, "IDEMPOTENCY_KEYS="+rule))
	SetWithPorts(t, "UPSTREAM_BROKERS="+broker, "IDEMPOTENCY_KEYS="+rule)
	return broker, func(all ...kgo.Record) { Produce(t, gate, "payments", all...) }
}

// WithoutGate starts a broker for tests that write their own dead letters.
func WithoutGate(t *testing.T, letterPartitions int32) (k *kfake.Cluster, broker string, direct *kgo.Client) {
	k = fake.Start(t, kfake.SeedTopics(1, "payments"), kfake.SeedTopics(letterPartitions, "left-out"))
	broker = k.ListenAddrs()[0]
	SetWithPorts(t, "UPSTREAM_BROKERS="+broker, "IDEMPOTENCY_KEYS="+PaymentsRule)
	return k, broker, Producer(t, broker, kgo.RecordPartitioner(kgo.ManualPartitioner()))
}

// DeleteUpTo deletes the oldest payments of partition 0.
func DeleteUpTo(t *testing.T, broker string, offset int64) {
	t.Helper()
	var before kadm.Offsets
	before.AddOffset("payments", 0, offset, -1)
	if _, err := kadm.NewClient(Producer(t, broker)).DeleteRecords(t.Context(), before); err != nil {
		t.Fatal(err)
	}
}

// ExpectOpen checks the alarm of check kafka.
func ExpectOpen(t *testing.T, count int) {
	t.Helper()
	Expect(t, "check kafka --strict --json", min(count, 1), `"ready": true`, fmt.Sprintf("\"open_conflicts\": %d\n", count))
}

// FindStory returns what oncegate find tells of the first id.
func FindStory(t *testing.T, args string) *find.Story {
	t.Helper()
	var r find.Report
	if err := json.Unmarshal([]byte(Expect(t, "find --topic payments --json "+args, 0, "!\x1b", "!\u202e")), &r); err != nil {
		t.Fatal(err)
	}
	return r.IDs[0]
}
