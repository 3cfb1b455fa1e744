package auditing_test

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/oncegate/oncegate/cmd/oncegate/internal/clitest"
)

func listed(t *testing.T, broker, topic, args string) string {
	t.Helper()
	run := clitest.Audit(t, append([]string{"--brokers", broker, "--topic", topic}, strings.Fields(args)...)...)
	if run.Code != 1 || !strings.Contains(run.Stderr, "topic "+topic+": records:") {
		t.Fatalf("%s: exit code %d\n%s", args, run.Code, run.Stderr)
	}
	return run.Stdout
}

func TestAuditListsDuplicates(t *testing.T) {
	t.Parallel()
	broker := clitest.Broker(t, "payments")
	var all []kgo.Record
	for i, id := range []string{"a", "b", "a", "c", "a"} {
		all = append(all, kgo.Record{
			Key: []byte("customer-" + id), Value: fmt.Appendf(nil, `{"id":"pay-%s","n":7,"card":"private"}`, id), Timestamp: time.Unix(1_700_000_000+int64(i), 0),
			Headers: []kgo.RecordHeader{{Key: "ce_source", Value: []byte("shop")}, {Key: "ce_id", Value: []byte(id)}},
		})
	}
	clitest.Produce(t, clitest.Producer(t, broker), "payments", all...)

	const want = `topic,by,id,record_key,time,partition,offset,first_time,first_partition,first_offset
"payments",id,"pay-a","customer-a",2023-11-14T22:13:22.000Z,0,2,2023-11-14T22:13:20.000Z,0,0
"payments",id,"pay-a","customer-a",2023-11-14T22:13:24.000Z,0,4,2023-11-14T22:13:20.000Z,0,0
`
	for _, by := range []string{"json:id", "json:id+content", "json:id,content"} {
		if got := listed(t, broker, "payments", "--list csv --by "+by); got != want {
			t.Errorf("%s:\n%s", by, got)
		}
	}
	for by, id := range map[string]string{"header:ce_id": `"a"`, "cloudevents": `"shop+a"`, "json:id+json:n+record-key": `"pay-a+7+customer-a"`, "content": "null", "key": "null"} {
		got := listed(t, broker, "payments", "--list jsonl --by "+by)
		if strings.Count(got, `"id":`+id+`,"record_key":"customer-a"`) != 2 || strings.Contains(got, "private") {
			t.Errorf("%s:\n%s", by, got)
		}
	}
	const content = `"first_offset":0,"value":"{\"id\":\"pay-a\",\"n\":7,\"card\":\"private\"}","headers":[{"name":"ce_source","value":"shop"},{"name":"ce_id","value":"a"}]}` + "\n"
	if got := listed(t, broker, "payments", "--list jsonl --by json:id --with-content --to 3"); !strings.HasSuffix(got, content) || strings.Count(got, "\n") != 1 {
		t.Error(got)
	}
	for args, want := range map[string]string{
		"--list xml": "write csv, or jsonl", "--list csv --json": "write only --list jsonl", "--list csv --suggest": "no effect", "--with-content": "needs --list",
		"--with-differing": "needs --list",
	} {
		if run := clitest.Audit(t, strings.Fields("--brokers "+broker+" --topic payments "+args)...); run.Code != 2 || !strings.Contains(run.Stderr, want) {
			t.Errorf("%s: %+v", args, run)
		}
	}
}

// A list for refunds must not have the payments that only share an id.
func TestAuditListsOnlyEqualCopies(t *testing.T) {
	t.Parallel()
	broker := clitest.Broker(t, "payments")
	var all []kgo.Record
	for i, value := range []string{
		`{"id":"a","amount":1,"sent":1}`,
		`{"id":"a","amount":1,"sent":1}`,
		`{"id":"a","amount":2,"sent":2}`, // a payment of its own
		`{"id":"a","amount":2,"sent":2}`, // which is doubled
		`{"id":"a","amount":1,"sent":3}`, // the first one, with a new time
	} {
		all = append(all, kgo.Record{Value: []byte(value), Timestamp: time.Unix(1_700_000_000+int64(i), 0)})
	}
	clitest.Produce(t, clitest.Producer(t, broker), "payments", all...)
	expect := func(args, want, note string) {
		t.Helper()
		run := clitest.Audit(t, strings.Fields("--brokers "+broker+" --topic payments --by json:id --list jsonl "+args)...)
		var got []string
		for line := range strings.Lines(run.Stdout) {
			var l map[string]any
			if err := json.Unmarshal([]byte(line), &l); err != nil {
				t.Fatal(err)
			}
			got = append(got, fmt.Sprint(l["offset"], "<", l["first_offset"]))
			if l["differs"] == true {
				got = append(got, "differs")
			}
		}
		if strings.Join(got, " ") != want || !strings.Contains(run.Stderr, note) || strings.Contains(run.Stderr, "--with-differing") != (args == "") {
			t.Errorf("%q: got %v, want %s\n%s", args, got, want, run.Stderr)
		}
	}
	expect("", "1<0 3<2", "are not listed: 2;")
	expect("--with-differing", "1<0 2<0 differs 3<2 4<0 differs", "")
	csv := listed(t, broker, "payments", "--by json:id --list csv --with-differing --with-content")
	if !strings.Contains(csv, ",first_offset,differs,value,headers\n") || strings.Count(csv, ",true,") != 2 {
		t.Error(csv)
	}

	clitest.Set(t, "IDEMPOTENCY_KEYS=payments json:id enforce compare=json:amount")
	expect("", "1<0 3<2 4<0", "are not listed: 1;")
}

// With a hash of 16 bits, some of so many different payments would pass for equal.
func TestAuditTakesNoDifferingCopyForAnEqualOne(t *testing.T) {
	t.Parallel()
	broker := clitest.Broker(t, "payments")
	all := make([]kgo.Record, 3000)
	for i := range all {
		all[i].Value = fmt.Appendf(nil, `{"id":"a","amount":%d}`, i)
	}
	clitest.Produce(t, clitest.Producer(t, broker), "payments", all...)
	if got := listed(t, broker, "payments", "--by json:id --list jsonl"); got != "" {
		t.Errorf("listed as equal:\n%.500s", got)
	}
}

// The places of 30,000 duplicates don't fit into the memory.
func TestAuditListsMoreThanItsMemoryHolds(t *testing.T) {
	t.Parallel()
	const n = 30_000
	broker := clitest.Broker(t, "t")
	all := make([]kgo.Record, 2*n)
	for i := range all {
		all[i].Value = fmt.Appendf(nil, `{"id":%d}`, i%n+1)
	}
	clitest.Produce(t, clitest.Producer(t, broker), "t", all...)
	next := 0
	for line := range strings.Lines(listed(t, broker, "t", "--by json:id --list jsonl --memory 2MiB")) {
		var got struct {
			ID     string
			Offset int
			First  int `json:"first_offset"`
		}
		if err := json.Unmarshal([]byte(line), &got); err != nil || got.ID != fmt.Sprint(next+1) || got.Offset != n+next || got.First != next {
			t.Fatalf("line %d: %v: %s", next, err, line)
		}
		next++
	}
	if next != n {
		t.Errorf("%d of %d duplicates are listed", next, n)
	}
}
