package cli

import (
	"context"
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/oncegate/oncegate/internal/audit/scan"
	"github.com/oncegate/oncegate/test/kit/wait"
)

// auditBroker is an embedded broker whose topics have one partition.
func auditBroker(t *testing.T, topics ...string) string {
	t.Helper()
	cluster, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.SeedTopics(1, topics...))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(cluster.Close)
	return cluster.ListenAddrs()[0]
}

func auditProducer(t *testing.T, broker string, opts ...kgo.Opt) *kgo.Client {
	t.Helper()
	client, err := kgo.NewClient(append(opts, kgo.SeedBrokers(broker))...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(client.Close)
	return client
}

func produceForAudit(t *testing.T, client *kgo.Client, topic string, all ...kgo.Record) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), wait.Limit)
	defer cancel()
	var copies []*kgo.Record
	for _, r := range all {
		r.Topic = topic
		copies = append(copies, &r)
	}
	if err := client.ProduceSync(ctx, copies...).FirstErr(); err != nil {
		t.Fatal(err)
	}
}

func auditJSON(t *testing.T, broker, topic string, args ...string) (r scan.Result) {
	t.Helper()
	run := runAuditWith(t, append([]string{"--brokers", broker, "--topic", topic, "--json"}, args...)...)
	if err := json.Unmarshal([]byte(run.stdout), &r); err != nil {
		t.Fatalf("%v: %v\n%s", args, err, run.stderr)
	}
	return r
}

// A rule leaves out less than the audit finds in some cases. The result says so.
func TestAuditTellsWhatARuleWouldDo(t *testing.T) {
	t.Parallel()
	broker := auditBroker(t, "spread", "committed")
	client := auditProducer(t, broker)
	if _, err := kadm.NewClient(client).CreateTopic(t.Context(), 1, 1, map[string]*string{"cleanup.policy": new("compact")}, "compacted"); err != nil {
		t.Fatal(err)
	}
	var all []kgo.Record
	for i := range int64(3) {
		all = append(all, kgo.Record{
			Key: []byte("k"), Value: fmt.Appendf(nil, `{"id":1,"n":%d}`, i/2), Timestamp: time.Unix(1_700_000_000+40*i, 0),
			Headers: []kgo.RecordHeader{{Key: "id", Value: []byte("1")}, {Key: "my id", Value: []byte("1")}},
		})
	}
	produceForAudit(t, client, "spread", all...)
	produceForAudit(t, client, "compacted", all...)
	transactional := auditProducer(t, broker, kgo.TransactionalID("x"))
	if err := transactional.BeginTransaction(); err != nil {
		t.Fatal(err)
	}
	produceForAudit(t, transactional, "committed", all...)
	if err := transactional.EndTransaction(t.Context(), kgo.TryCommit); err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		topic, by, window string
		found, leftOut    int64
		note              string
	}{
		{"spread", "json:id", "7d", 2, 2, "differs from the original's: 1;"},
		{"spread", "json:id", "1m", 1, 1, "would have skipped: 1"},
		{"spread", "header:id", "1m", 2, 1, "would have skipped: 1"}, // each copy is near the one before it
		{"spread", "header:my id", "0", 2, 2, ""},
		{"spread", "json:ID", "0", 0, 0, "records without an id: 3; json:ID is missing"},
		{"spread", "json:id+header:\x1b[2J", "0", 0, 0, `header:\x1b[2J is missing`},
		{"committed", "json:id", "0", 2, 0, "committed transactions: 3;"},
		{"compacted", "record-key", "0", 2, 0, "is not enforced there"},
	} {
		r := auditJSON(t, broker, c.topic, "--by", c.by, "--window", c.window)
		if r.Found(scan.DuplicateByKey) != c.found || r.Rule.LeftOut != c.leftOut || !strings.Contains(r.String(), c.note) {
			t.Errorf("%+v: %+v\n%v", c, r.Rule, &r)
		}
	}
}
