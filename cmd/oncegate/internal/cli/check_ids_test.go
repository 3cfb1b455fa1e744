package cli

import (
	"encoding/binary"
	"encoding/pem"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/cmd/oncegate/internal/check"
	"github.com/oncegate/oncegate/cmd/oncegate/internal/clitest"
)

// fill writes n records to a topic, to its three partitions in turn.
func fill(t *testing.T, k *kfake.Cluster, topic string, n int, record func(i int) *kgo.Record) {
	t.Helper()
	client, err := kgo.NewClient(kgo.SeedBrokers(k.ListenAddrs()...), kgo.DefaultProduceTopic(topic), kgo.RecordPartitioner(kgo.ManualPartitioner()))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	all := make([]*kgo.Record, n)
	for i := range all {
		all[i] = record(i)
		all[i].Partition = int32(i % 3)
	}
	if err := client.ProduceSync(t.Context(), all...).FirstErr(); err != nil {
		t.Fatal(err)
	}
}

func order(i int) *kgo.Record {
	return &kgo.Record{
		Value:   fmt.Appendf(nil, `{"meta": {"eventId": "private-%d"}, "customer": %d, "seen": {"private-%[1]d": 1}}`, i, i%5+1),
		Headers: []kgo.RecordHeader{{Key: "traceparent", Value: []byte("private")}},
	}
}

// faultsOf returns the problems and warnings as one text.
func faultsOf(r check.Report) string { return fmt.Sprint(r.Problems, r.Warnings) }

func TestCheckLooksForIDs(t *testing.T) {
	t.Parallel()
	k, names := clitest.Cluster(t)
	fill(t, k, "orders", 900, order)
	fill(t, k, "payments", 900, func(i int) *kgo.Record { // only the newest have an id
		if i < 600 {
			return &kgo.Record{Value: []byte("{}")}
		}
		return &kgo.Record{Value: fmt.Appendf(nil, `{"id": %d}`, i)}
	})
	// Without IDEMPOTENCY_BYTES, the estimate would depend on this machine.
	clitest.SetWithPorts(t, "IDEMPOTENCY_KEYS=payments json:id enforce window=7d; orders json:meta.id observe", "IDEMPOTENCY_BYTES=64MiB")
	if text := checked(t, "ids", 0, names...); strings.Contains(text, "private") {
		t.Errorf("content is shown:\n%s", text)
	}
	r := checkJSON(t)
	if s := r.Rules[0].Samples[0]; s.Records != 200 || s.WithID != 200 || len(s.Names) > 0 {
		t.Errorf("payments: %+v", s)
	}
	if s := r.Rules[1].Samples[0]; s.Records != 200 || s.WithID != 0 || !slices.Equal(s.Names, []string{"header:traceparent", "json:customer", "json:meta.eventId"}) {
		t.Errorf("orders: %+v", s)
	}
	for _, c := range []struct {
		rule  string
		ready bool
		says  string // "" for no fault
	}{
		{"orders json:meta.eventId enforce missing=reject", true, ""},
		{"orders header:id enforce", false, "none of the newest records of orders has header:id"},
		{"orders header:id enforce", false, "The records have header:traceparent, json:customer"},
		{"orders,payments json:id enforce", false, "none of the newest records of orders has json:id"},
		{"* json:id enforce", true, "none of the newest records of orders has json:id"},
		{"orders header:100%s observe", true, "orders has header:100%s, and"},
		{"paymnets json:id enforce", true, "Kafka has the topic payments"},
		{"payments key observe", true, "for the record key alone, write record-key"},
		{"orders json:id enforce missing=reject", false, "missing=reject refuses such records"},
		{"orders json:customer enforce", false, "of an earlier one, but differ in json:meta.eventId"},
		{"orders json:customer+content enforce", true, ""},
		{"orders json:meta.eventId enforce window=30d", true, "before their rule's window is over"},
		{"order.* json:id enforce", true, "write order*"},
		{"payments,oders json:id enforce", true, "oders in the rule for payments,oders matches none"},
		{".* key observe", false, ".* in the rule for .* matches no topic"},
		{`orders header:"id" enforce`, false, "write header:id"},
	} {
		clitest.SetWithPorts(t, "IDEMPOTENCY_KEYS="+c.rule, "IDEMPOTENCY_REBUILD=on")
		if r := checkJSON(t); r.Ready != c.ready || !strings.Contains(faultsOf(r), c.says) || c.says == "" && faultsOf(r) != "[] []" {
			t.Errorf("%s: want %q:\n%s", c.rule, c.says, &r)
		}
	}
}

// The first line says "Ready" only for rules that were seen working.
func TestCheckSaysWhatItCouldNotSee(t *testing.T) {
	t.Parallel()
	k, _ := clitest.Cluster(t)
	fill(t, k, "orders", 60, func(i int) *kgo.Record { return order(i % 40) })
	for rule, says := range map[string][]string{
		"orders json:meta.eventId enforce": {"Ready.", "20 repeat the id of an earlier one: 20 are equal to it"},
		"oders json:meta.eventId enforce":  {"Not confirmed.", "applies to none of the topics"},
		"orders json:id observe":           {"Not confirmed.", "none of the newest records"},
		"payments json:id enforce":         {"Not confirmed.", "there are no records in payments"},
	} {
		clitest.SetWithPorts(t, "IDEMPOTENCY_KEYS="+rule)
		var out strings.Builder
		code := clitest.Run(t, []string{"check", "kafka"}, &out, &out)
		if code != 0 || !strings.HasPrefix(out.String(), says[0]) || strings.Count(out.String(), says[1]) != 1 {
			t.Errorf("%s: exit code %d:\n%s", rule, code, &out)
		}
	}
}

func TestCheckShowsNamesAsText(t *testing.T) {
	t.Parallel()
	k, _ := clitest.Cluster(t)
	fill(t, k, "orders", 3, func(int) *kgo.Record {
		return &kgo.Record{Value: []byte(`{"a\u001b[2J\n\u202e": 1}`), Headers: []kgo.RecordHeader{{Key: "b\x1b[2J\xff", Value: []byte("1")}}}
	})
	clitest.SetWithPorts(t, "IDEMPOTENCY_KEYS=orders header:id enforce")
	r := checkJSON(t)
	if text := r.String(); strings.ContainsAny(text, "\x1b\u202e") || !strings.Contains(text, `json:a\x1b`) {
		t.Errorf("%q", text)
	}
}

func TestCheckReadsFewTopics(t *testing.T) {
	t.Parallel()
	var topics []string
	for i := range 25 {
		topics = append(topics, fmt.Sprint("t", i))
	}
	clitest.Cluster(t, kfake.SeedTopics(1, topics...))
	clitest.SetWithPorts(t, "IDEMPOTENCY_KEYS=t* json:id observe; orders json:id observe")
	if r := checkJSON(t); len(r.Rules[0].Samples) != 10 || len(r.Rules[1].Samples) != 1 || !strings.Contains(r.String(), "not read: 15 of its 25 topics") {
		t.Errorf("%s", &r)
	}
}

func TestCheckSaysThatItMayNotRead(t *testing.T) {
	t.Parallel()
	k, _ := clitest.Cluster(t)
	fill(t, k, "orders", 3, order)
	k.ControlKey(int16(kmsg.Fetch), func(req kmsg.Request) (kmsg.Response, error, bool) {
		k.KeepControl()
		asked, r := req.(*kmsg.FetchRequest).Topics[0], req.ResponseKind().(*kmsg.FetchResponse)
		r.Topics = []kmsg.FetchResponseTopic{{Topic: asked.Topic, TopicID: asked.TopicID, Partitions: []kmsg.FetchResponseTopicPartition{
			{Partition: asked.Partitions[0].Partition, ErrorCode: kerr.TopicAuthorizationFailed.Code},
		}}}
		return r, nil, true
	})
	clitest.SetWithPorts(t, "IDEMPOTENCY_KEYS=orders json:id enforce")
	if r := checkJSON(t); r.Ready || !strings.Contains(faultsOf(r), "may not read orders") {
		t.Errorf("%s", &r)
	}
}

// missing=reject accepts the id 0.
func TestCheckKnowsIDsThatWereNeverSet(t *testing.T) {
	t.Parallel()
	k, _ := clitest.Cluster(t)
	for topic, first := range map[string]string{"orders": `0`, "payments": `"00000000-0000-0000-0000-000000000000"`} {
		ids := []string{first, `1`, `2`}
		fill(t, k, topic, len(ids), func(i int) *kgo.Record { return &kgo.Record{Value: []byte(`{"id":` + ids[i] + `}`)} })
		clitest.SetWithPorts(t, "IDEMPOTENCY_KEYS="+topic+" json:id enforce missing=reject")
		r := checkJSON(t)
		if !strings.Contains(r.String(), "never set") || strings.Contains(faultsOf(r), "missing=reject refuses") != (topic == "payments") {
			t.Errorf("%s", &r)
		}
	}
}

// The registry asks for TLS and a login.
func TestCheckAsksTheRegistry(t *testing.T) {
	t.Parallel()
	registry := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch user, password, _ := r.BasicAuth(); {
		case (user != "me" || password != "private") && r.Header.Get("Authorization") != "Bearer private":
			http.Error(w, `{"error_code": 401, "message": "Unauthorized"}`, http.StatusUnauthorized)
		case r.URL.Path == "/schemas/ids/7":
			fmt.Fprintf(w, `{"schema": %q}`, `{"type": "record", "name": "Order", "fields": [{"name": "id", "type": "long"}]}`)
		default:
			http.Error(w, `{"error_code": 40403, "message": "Schema not found"}`, http.StatusNotFound)
		}
	}))
	defer registry.Close()
	file := func(text []byte) string {
		path := filepath.Join(t.TempDir(), "file")
		if err := os.WriteFile(path, text, 0o600); err != nil {
			t.Fatal(err)
		}
		return path
	}
	ca, secret := file(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: registry.Certificate().Raw})), file([]byte("private\n"))
	k, _ := clitest.Cluster(t)
	fill(t, k, "orders", 6, func(i int) *kgo.Record {
		return &kgo.Record{Value: binary.AppendVarint([]byte{0, 0, 0, 0, 7}, int64(i+1))}
	})
	for _, c := range []struct {
		set   []string
		ready bool
		says  string
	}{
		{nil, true, "6 of the newest 6 records have an id"},
		{[]string{"SCHEMA_REGISTRY_USER=", "SCHEMA_REGISTRY_PASSWORD_FILE=", "SCHEMA_REGISTRY_TOKEN_FILE=" + secret}, true, "6 of the newest 6"},
		{[]string{"SCHEMA_REGISTRY_USER=", "SCHEMA_REGISTRY_PASSWORD_FILE=", "SCHEMA_REGISTRY_URL=https://me:private@" + registry.Listener.Addr().String()}, true, "6 of the newest 6"},
		{[]string{"IDEMPOTENCY_KEYS=orders avro:Id enforce"}, false, "they have avro:id"},
		{[]string{"SCHEMA_REGISTRY_USER=you"}, false, "401"},
		{[]string{"SCHEMA_REGISTRY_USER=you", "IDEMPOTENCY_KEYS=orders content enforce window=1h"}, true, "401"},
		{[]string{"SCHEMA_REGISTRY_TLS_SERVER_NAME=other.invalid"}, false, "certificate"},
		{[]string{"SCHEMA_REGISTRY_TLS_CA_FILE=" + secret}, false, "SCHEMA_REGISTRY_TLS_CA_FILE"},
	} {
		t.Run(c.says, func(t *testing.T) {
			clitest.SetWithPorts(t, append([]string{
				"IDEMPOTENCY_KEYS=orders avro:id enforce", "SCHEMA_REGISTRY_URL=" + registry.URL, "SCHEMA_REGISTRY_TLS_CA_FILE=" + ca,
				"SCHEMA_REGISTRY_USER=me", "SCHEMA_REGISTRY_PASSWORD_FILE=" + secret,
			}, c.set...)...)
			if r := checkJSON(t); r.Ready != c.ready || !strings.Contains(r.String(), c.says) || strings.Contains(r.String(), "private") {
				t.Errorf("%s", &r)
			}
		})
	}
}
