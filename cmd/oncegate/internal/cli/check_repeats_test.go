package cli

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/cmd/oncegate/internal/clitest"
)

// twice has 99 ids, each in two records an hour apart. second changes the later one.
func twice(second func(r *kgo.Record, id int)) func(int) *kgo.Record {
	start := time.Now().Add(-2 * time.Hour)
	return func(i int) *kgo.Record {
		id := i % 99
		r := &kgo.Record{Value: fmt.Appendf(nil, `{"id":"private-%d","cents":5,"sent":%d}`, id, start.UnixNano()), Timestamp: start}
		if i >= 99 {
			r.Timestamp = start.Add(time.Hour)
			second(r, id)
		}
		return r
	}
}

func withValue(old, changed string) func(*kgo.Record, int) {
	return func(r *kgo.Record, _ int) { r.Value = []byte(strings.Replace(string(r.Value), old, changed, 1)) }
}

func withHeader(name string) func(*kgo.Record, int) {
	return func(r *kgo.Record, _ int) { r.Headers = []kgo.RecordHeader{{Key: name, Value: []byte("private")}} }
}

func TestCheckJudgesWhatARuleLeavesOut(t *testing.T) {
	t.Parallel()
	topics := map[string]func(int) *kgo.Record{
		"customers": func(i int) *kgo.Record {
			return &kgo.Record{Value: fmt.Appendf(nil, `{"id":%d,"customer":%d}`, i+1, i%20+1)}
		},
		"equal": twice(func(*kgo.Record, int) {}),
		"retimed": twice(func(r *kgo.Record, id int) {
			r.Value = fmt.Appendf(nil, `{"id":"private-%d","cents":5,"sent":%d}`, id, r.Timestamp.UnixNano())
		}),
		"respelt":  twice(withValue(`"cents":5,`, `"cents": 5.0, `)),
		"traced":   twice(withHeader("traceparent")),
		"typed":    twice(withHeader("type")),
		"requeued": twice(withHeader("_watermill_requeuer_retries")),
		"deleted":  twice(withValue("{", `{"deleted_at":"2026-01-01T00:00:00Z",`)),
		"account":  twice(func(r *kgo.Record, id int) { withValue(":5,", fmt.Sprintf(":%d,", 1_500_000_000+id))(r, id) }),
		"baggage":  twice(withHeader("baggage-tag")),
		"nested":   twice(withValue("{", `{"a":[0,0,"private"],`)),
		"one": twice(func(r *kgo.Record, id int) {
			if id == 7 {
				withValue(":5,", ":6,")(r, id)
			}
		}),
	}
	var names []string
	for name := range topics {
		names = append(names, name)
	}
	k, _ := clitest.Cluster(t, kfake.SeedTopics(3, append(names, "kept")...))
	for name, record := range topics {
		fill(t, k, name, 198, record)
	}
	const loses = "enforce would skip 178 of the newest 198 records of customers: they have the json:customer of an earlier one, but differ in json:id"
	for _, c := range []struct {
		rule  string
		ready bool
		says  string // "" for nothing about repeats
	}{
		{"customers json:customer enforce", false, loses},
		{"customers json:customer observe", true, loses},
		{"customers json:customer enforce conflict=drop", true, loses},
		{"customers json:customer enforce dead-letter=kept", false, loses},
		{"customers json:customer enforce dead-letter=kept conflict=drop", true, "they go to kept"},
		{"customers json:customer observe dead-letter=kept", true, loses},
		{"baggage json:id enforce dead-letter=kept", true, "they go to kept"},
		{"typed json:id enforce dead-letter=kept", false, "differ in header:type"},
		{"account json:id enforce compare=json:cents dead-letter=kept", false, "differ in json:cents"},
		{"retimed json:id enforce dead-letter=kept", true, "add ignore=json:sent to the rule"},
		{"customers json:customer enforce conflict=reject", false, "conflict=reject refuses 178 of"},
		{"customers json:id enforce", true, ""},
		{"one json:id enforce", false, "would skip 1 of the newest 198 records of one: they have the json:id of an earlier one, but differ in json:cents"},
		{"one json:id enforce conflict=reject", true, "conflict=reject refuses 1 of"},
		{"one json:id enforce window=30m", true, ""},
		{"equal json:id enforce", true, ""},
		{"traced json:id enforce", true, ""},
		{"requeued json:id enforce", true, "have a known id, but count as new deliveries"},
		{"retimed json:id enforce", true, "differ in json:sent if these are repeats with a new time, add ignore=json:sent to the rule"},
		{"retimed json:id enforce conflict=reject", true, "add ignore=json:sent to the rule"},
		{"retimed json:id enforce compare=json:cents conflict=reject", true, ""},
		{"retimed json:id enforce compare=json:sent", false, "differ in json:sent"},
		{"retimed json:id enforce compare=json:cents+json:cent", true, "records of retimed has json:cent, so compare= finds no conflict"},
		{"account json:id enforce compare=json:cents", false, "differ in json:cents"},
		{"account json:id enforce compare=json:sent", true, "the json:id and the json:sent of an earlier one, but differ in json:cents"},
		{"typed json:id enforce", false, "differ in header:type"},
		{"typed json:id enforce conflict=reject", true, "conflict=reject refuses 99 of"},
		{"baggage json:id enforce conflict=reject", false, "differ in header:baggage-tag"},
		{"typed json:id enforce ignore=header:type", true, "as repeats, although they differ from an earlier one in header:type"},
		{"retimed json:id enforce ignore=json:sent", true, ""},
		{"account json:id enforce ignore=json:sent", false, "differ in json:cents"},
		{"respelt json:id enforce conflict=reject", true, ""},
		{"typed content enforce window=1d", false, "add the header to the identity, but only if a true repeat keeps it"},
		{"retimed json:id enforce", true, "to the identity, but only if a true repeat keeps it"},
		{"account json:id enforce compare=json:sent", true, "to the id, but only if a true repeat keeps it"},
		{"deleted json:id enforce", false, "differ in json:deleted_at"},
		{"account json:id enforce", false, "differ in json:cents"},
		{"baggage json:id enforce", false, "differ in header:baggage-tag"},
		{"nested json:id enforce", false, "differ in json:a "},
	} {
		clitest.SetWithPorts(t, "IDEMPOTENCY_KEYS="+c.rule)
		r := checkJSON(t)
		if r.Ready != c.ready || !strings.Contains(faultsOf(r), c.says) || c.says == "" && strings.Contains(faultsOf(r), "newest") || strings.Contains(r.String(), "private") {
			t.Errorf("%s: want ready=%t and %q:\n%s", c.rule, c.ready, c.says, &r)
		}
	}
	clitest.SetWithPorts(t, "IDEMPOTENCY_KEYS=typed json:id enforce", "IDEMPOTENCY_DELIVERY_HEADERS=type")
	if r := checkJSON(t); !r.Ready {
		t.Errorf("new deliveries count as lost:\n%s", &r)
	}
}

func TestCheckNamesTopicsWithTransactions(t *testing.T) {
	t.Parallel()
	k, _ := clitest.Cluster(t)
	client := clitest.Producer(t, k.ListenAddrs()[0], kgo.TransactionalID("shop"))
	if err := client.BeginTransaction(); err != nil {
		t.Fatal(err)
	}
	clitest.Produce(t, client, "orders", *order(0), *order(5))
	clitest.Produce(t, client, "payments", *order(0), *order(5))
	if err := client.EndTransaction(t.Context(), kgo.TryCommit); err != nil {
		t.Fatal(err)
	}
	fill(t, k, "payments", 1, order)
	clitest.SetWithPorts(t, "IDEMPOTENCY_KEYS=orders,payments json:customer enforce")
	r := checkJSON(t)
	for _, want := range []string{"of orders were all written in transactions, so the rule does nothing", "some of the newest records of payments were written in transactions"} {
		if !r.Ready || !strings.Contains(faultsOf(r), want) {
			t.Errorf("want %q:\n%s", want, &r)
		}
	}
	for _, p := range r.Producers {
		if slices.Contains([]string{"each batch is stored once", "a message that is sent again is stored once"}, p.Text) {
			t.Errorf("%s: the promise has no limit: %s", p.Kind, p.Text)
		}
	}
}

func TestCheckSaysWhyDeadLettersCannotWork(t *testing.T) {
	t.Parallel()
	expect := func(rule string, ready bool, says string) {
		t.Helper()
		clitest.SetWithPorts(t, "IDEMPOTENCY_KEYS=orders json:id "+rule)
		if r := checkJSON(t); r.Ready != ready || !strings.Contains(faultsOf(r), says) || says == "" && faultsOf(r) != "[] []" {
			t.Errorf("%s: want ready=%t and %q:\n%s", rule, ready, says, &r)
		}
	}
	k, _ := clitest.Cluster(t)
	admin := kadm.NewClient(clitest.Producer(t, k.ListenAddrs()[0]))
	create := func(topic, setting, value string) {
		if _, err := admin.CreateTopic(t.Context(), 1, 1, map[string]*string{setting: &value}, topic); err != nil {
			t.Fatal(err)
		}
	}
	create("small", "max.message.bytes", "1000")
	create("kept", "max.message.bytes", "9000000")
	expect("enforce dead-letter=kept", true, "")
	create("compacted", "cleanup.policy", "compact")
	expect("enforce dead-letter=small", true, "don't fit into the dead-letter topic small")
	expect("enforce dead-letter=compacted", false, "the dead-letter topic compacted is compacted")
	expect("observe dead-letter=compacted", true, "the dead-letter topic compacted is compacted")
	clitest.SetWithPorts(t, "IDEMPOTENCY_KEYS=orders json:id enforce dead-letter=missing")
	if r := checkJSON(t); !strings.Contains(faultsOf(r), "the dead-letter topic missing does not exist") {
		t.Errorf("%s", &r)
	}

	clitest.Cluster(t, kfake.EnableSASL())
	expect("enforce dead-letter=payments", false, "no user of its own to write dead letters with")
}

// Oncegate's user has the rights that it needs, and no READ on the dead-letter topic.
func TestCheckHasNoWarningForARightSetup(t *testing.T) {
	t.Parallel()
	allow := func(topic string, operations ...kmsg.ACLOperation) (all []kfake.ACL) {
		for _, op := range operations {
			all = append(all, kfake.ACL{Resource: kmsg.ACLResourceTypeTopic, Name: topic, Pattern: kmsg.ACLResourcePatternTypeLiteral, Operation: op, Allow: true})
		}
		return all
	}
	rights := slices.Concat(
		allow("orders", kmsg.ACLOperationWrite, kmsg.ACLOperationRead, kmsg.ACLOperationDescribeConfigs),
		allow("payments", kmsg.ACLOperationWrite, kmsg.ACLOperationDescribeConfigs),
		allow("oncegate-conflicts.ORDERS", kmsg.ACLOperationCreate, kmsg.ACLOperationWrite, kmsg.ACLOperationRead, kmsg.ACLOperationDescribeConfigs),
	)
	clitest.Cluster(t, kfake.EnableSASL(), kfake.EnableACLs(), kfake.Superuser("PLAIN", "root", "secret"), kfake.User("PLAIN", "gate", "secret", rights...))
	const warning = "may write to payments, but not read"
	for options, wantsWarning := range map[string]bool{"": true, " dead-letter=payments": false} {
		clitest.SetWithPorts(t, "UPSTREAM_SASL_MECHANISM=PLAIN", "UPSTREAM_SASL_USER=gate", "UPSTREAM_SASL_PASSWORD=secret", "IDEMPOTENCY_KEYS=orders json:id enforce"+options)
		if r := checkJSON(t); !r.Ready || strings.Contains(faultsOf(r), warning) != wantsWarning {
			t.Errorf("options %q:\n%s", options, &r)
		}
	}
}
