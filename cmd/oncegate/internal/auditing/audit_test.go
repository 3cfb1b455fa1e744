package auditing_test

import (
	"bytes"
	"context"
	"encoding/json"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"go.uber.org/goleak"

	"github.com/oncegate/oncegate/cmd/oncegate/internal/auditing"
	"github.com/oncegate/oncegate/cmd/oncegate/internal/clitest"
	"github.com/oncegate/oncegate/internal/audit/scan"
)

// auditedCluster has a topic "orders" with a duplicate from a producer without
// idempotence, and a topic "clean" from an idempotent producer that sent some
// equal records on purpose.
func auditedCluster(t *testing.T) (brokers string) {
	t.Helper()
	cluster, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.SeedTopics(2, "orders", "clean"))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		cluster.Close()
		goleak.VerifyNone(t)
	})
	plain, err := kgo.NewClient(kgo.SeedBrokers(cluster.ListenAddrs()...), kgo.DisableIdempotentWrite(), kgo.RecordPartitioner(kgo.ManualPartitioner()))
	if err != nil {
		t.Fatal(err)
	}
	defer plain.Close()
	for i, v := range []string{"a", "b", "a", "c"} {
		r := &kgo.Record{Topic: "orders", Partition: int32(i % 2), Value: []byte(v), Timestamp: time.UnixMilli(1_700_000_000_000 + int64(i)*1000),
			Headers: []kgo.RecordHeader{{Key: "order", Value: []byte(v)}}}
		if err := plain.ProduceSync(context.Background(), r).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
	idempotent, err := kgo.NewClient(kgo.SeedBrokers(cluster.ListenAddrs()...))
	if err != nil {
		t.Fatal(err)
	}
	defer idempotent.Close()
	for i := range 10 {
		if err := idempotent.ProduceSync(context.Background(), &kgo.Record{Topic: "clean", Value: []byte{byte(i / 2)}}).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
	return cluster.ListenAddrs()[0]
}

func TestAuditCommand(t *testing.T) {
	brokers := auditedCluster(t)
	cases := []struct {
		name string
		args []string
		code int
		want []string // in stdout
	}{
		{"clean", []string{"--topic", "clean", "--by", "sequence"}, 0, []string{"topic clean: records: 10", "\nNothing found by sequence.", "\n\n                         found  records\n  duplicate by sequence      0        0\n                    gap      0        0\n"}},
		{"equal records with a producer id", []string{"--topic", "clean"}, 1, []string{"\nFound: duplicate by content: 5.\n", "duplicate by content      5        5", "--by sequence ignores it"}},
		{"an id that no record has", []string{"--topic", "orders", "--by", "json:id"}, 2, []string{"\nNot confirmed: no record has json:id, so none was compared by id; the records have header:order.\n", "duplicate by id      ?        ?"}},
		{"a header that no record has", []string{"--topic", "orders", "--by", "header:Order", "--fail-on", "dup", "--json"}, 2, []string{`"verdict": "Not confirmed`, `"names": [`}},
		{"no id, and duplicates don't matter", []string{"--topic", "orders", "--by", "json:id", "--fail-on", "gap"}, 0, []string{"Not confirmed"}},
		{"no id, but equal records", []string{"--topic", "orders", "--by", "content,json:id"}, 1, []string{"Found: duplicate by content: 1. There may be more: no record has json:id"}},
		{"no records", []string{"--topic", "orders", "--by", "json:id", "--from", "9"}, 0, []string{"Not confirmed: there are no records"}},
		{"by content", []string{"--topic", "orders", "--by", "content"}, 1, []string{"duplicate by content      1        1", "0/1  first at 0/0"}},
		{"by id", []string{"--topic", "orders", "--key-header", "order"}, 1, []string{"duplicate by id      1        1", "they were compared by id"}},
		{"by header", []string{"--topic", "orders", "--by", "header:order"}, 1, []string{"duplicate by id      1        1"}},
		{"without sequences", []string{"--topic", "orders"}, 1, []string{"duplicate by content      1        1", "records without a sequence number: 4", "they were compared by content", "--by sequence ignores it"}},
		{"sequences say nothing", []string{"--topic", "orders", "--by", "sequence"}, 0, []string{"Not confirmed: 4 of 4 records have no sequence number", "duplicate by sequence      0", "they were not checked for duplicates"}},
		{"a partition without", []string{"--topic", "orders", "--by", "content", "--partitions", "1"}, 0, []string{"records: 2, batches: 2"}},
		{"a range without", []string{"--topic", "orders", "--by", "content", "--from", "1"}, 0, []string{"records: 2"}},
		{"a time without", []string{"--topic", "orders", "--by", "content", "--since", "2023-11-14T22:13:22Z"}, 0, []string{"records: 2"}},
		{"far apart", []string{"--topic", "orders", "--by", "content", "--window", "1s"}, 0, []string{"duplicate by content      0        0"}},
		{"duplicates don't matter", []string{"--topic", "orders", "--by", "content", "--fail-on", "gap,order"}, 0, []string{"duplicate by content      1"}},
		{"nothing matters", []string{"--topic", "orders", "--by", "content", "--fail-on", "none", "--show", "0"}, 0, []string{"duplicate by content      1"}},
	}
	for _, c := range cases {
		t.Run(c.name, func(t *testing.T) {
			run := clitest.Audit(t, append([]string{"--brokers", brokers}, c.args...)...)
			if run.Code != c.code {
				t.Errorf("the exit code is %d, not %d: %s", run.Code, c.code, run.Stderr)
			}
			for _, want := range c.want {
				if !strings.Contains(run.Stdout, want) {
					t.Errorf("%q isn't in\n%s", want, run.Stdout)
				}
			}
			if run.Stderr != "" {
				t.Errorf("stderr: %s", run.Stderr)
			}
		})
	}
	t.Run("json, brokers from the environment", func(t *testing.T) {
		clitest.Set(t, "UPSTREAM_BROKERS="+brokers)
		run := clitest.Audit(t, "--topic", "orders", "--by", "sequence,content", "--json")
		var r scan.Result
		if err := json.Unmarshal([]byte(run.Stdout), &r); err != nil {
			t.Fatal(err)
		}
		if run.Code != 1 || r.Records != 4 || r.Counts[scan.DuplicateByContent].Found != 1 || r.Findings[0].Offset != 1 || len(r.Ranges) != 2 {
			t.Errorf("exit code %d, result\n%s", run.Code, run.Stdout)
		}
		if !strings.Contains(run.Stdout, `"duplicate_by_content": {`) {
			t.Errorf("the names in JSON changed:\n%s", run.Stdout)
		}
	})
}

// Errors say what is wrong and what to do.
func TestAuditCommandErrors(t *testing.T) {
	brokers := auditedCluster(t)
	at := []string{"--brokers", brokers, "--topic", "orders"}
	cases := []struct {
		args []string
		want string
	}{
		{nil, "--brokers is missing"},
		{nil, "--topic is missing"},
		{[]string{"--brokers", "kafka:nonsense", "--topic", "t"}, "is not host:port"},
		{[]string{"--brokers", brokers, "--topic", "nope"}, `topic "nope" doesn't exist`},
		{[]string{"--brokers", "127.0.0.1:1", "--topic", "t"}, "none of 127.0.0.1:1 can be reached"},
		{append(at, "--partitions", "0,9"), "no partition 9; it has 0 to 1"},
		{append(at, "--partitions", "x"), `"x" is not a partition number`},
		{append(at, "--by", "magic"), `"magic" is neither sequence nor content`},
		{append(at, "--by", "json:$.id"), "write json:id"},
		{append(at, "--by", "header:a + json:b"), "write header:a+json:b"},
		{append(at, "--by", "json:a,json:b"), "only one identity can be checked"},
		{append(at, "--by", "json:a,header:b"), "write json:a+header:b"},
		{append(at, "--by", "avro:id"), "needs SCHEMA_REGISTRY_URL"},
		{append(at, "--sample", "5"), "--sample needs --suggest"},
		{append(at, "--by", "header:a,header:b"), "only one header can be checked"},
		{append(at, "--by", "content", "--key-header", "h"), "--by content,key"},
		{append(at, "--since", "yesterday"), "not a time such as"},
		{append(at, "--since", "1h", "--until", "2h"), "nothing to read"},
		{append(at, "--from", "5", "--to", "5"), "nothing to read"},
		{append(at, "--from", "-5"), "can't be negative"},
		{append(at, "--memory", "1KiB"), "too little"},
		{append(at, "--memory", "lots"), "is not a size"},
		{append(at, "--fail-on", "dups"), `"dups" isn't dup, gap, order or none`},
		{append(at, "json"), `"json" is not a flag`},
		{append(at, "--no-such-flag"), "no-such-flag"},
	}
	for _, c := range cases {
		run := clitest.Audit(t, c.args...)
		if run.Code != 2 || !strings.Contains(run.Stderr, c.want) || run.Stdout != "" {
			t.Errorf("%v: exit code %d, stderr %q should contain %q", c.args, run.Code, run.Stderr, c.want)
		}
	}
	if run := clitest.Audit(t, "-h"); run.Code != 0 || !strings.Contains(run.Stderr, "Exit code 0") || !strings.Contains(run.Stderr, "-fail-on") {
		t.Errorf("-h: exit code %d, %s", run.Code, run.Stderr)
	}
}

func TestAuditIsCancelled(t *testing.T) {
	brokers := auditedCluster(t)
	ctx, cancel := context.WithCancel(context.Background())
	cancel()
	var stdout, stderr bytes.Buffer
	if code := auditing.Audit(ctx, nil, []string{"--brokers", brokers, "--topic", "orders"}, &stdout, &stderr); code != 2 {
		t.Errorf("the exit code is %d, stderr %s", code, &stderr)
	}
}

// If retention has removed records, the audit starts at the first one left.
func TestAuditAfterRetention(t *testing.T) {
	brokers := auditedCluster(t)
	client, err := kgo.NewClient(kgo.SeedBrokers(brokers))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	offsets := kadm.Offsets{}
	for p := range int32(2) {
		offsets.Add(kadm.Offset{Topic: "clean", Partition: p, At: -1})
	}
	if _, err := kadm.NewClient(client).DeleteRecords(context.Background(), offsets); err != nil {
		t.Fatal(err)
	}
	run := clitest.Audit(t, "--brokers", brokers, "--topic", "clean")
	if run.Code != 0 || !strings.Contains(run.Stdout, "topic clean: records: 0") {
		t.Errorf("exit code %d\n%s%s", run.Code, run.Stdout, run.Stderr)
	}
}

// A record key that is deleted twice is no duplicate, unless the user asks for equal content.
func TestAuditOfTwoTombstones(t *testing.T) {
	t.Parallel()
	broker, key := clitest.Broker(t, "rows"), []byte("k")
	clitest.Produce(t, clitest.Producer(t, broker), "rows",
		kgo.Record{Key: key, Value: []byte("1")}, kgo.Record{Key: key}, kgo.Record{Key: key, Value: []byte("2")}, kgo.Record{Key: key})
	for flags, want := range map[string]int{"": 0, "--by content": 1} {
		var out strings.Builder
		args := append([]string{"audit", "--brokers", broker, "--topic", "rows"}, strings.Fields(flags)...)
		if code := clitest.Run(t, args, &out, &out); code != want {
			t.Errorf("%q: exit code %d:\n%s", flags, code, &out)
		}
	}
}
