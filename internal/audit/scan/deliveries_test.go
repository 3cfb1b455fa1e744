package scan

import (
	"fmt"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/oncegate/oncegate/internal/audit"
	"github.com/oncegate/oncegate/internal/ids/identity"
	"github.com/oncegate/oncegate/test/kit/audited"
)

// The audit finds the records that a rule would skip, and no others.
func TestNewDeliveriesAndTombstonesAreNoDuplicates(t *testing.T) {
	t.Parallel()
	cluster, client := audited.Cluster(t)
	audited.CreateTopic(t, client, "t", 1, nil)
	record := func(value []byte, name, text string) *kgo.Record {
		return &kgo.Record{Topic: "t", Key: []byte("k"), Value: value,
			Headers: []kgo.RecordHeader{{Key: "id", Value: []byte("1")}, {Key: name, Value: []byte(text)}}}
	}
	v := []byte("v")
	audited.Produce(t, audited.Client(t, cluster),
		record(v, "traceparent", "a"), record(nil, "traceparent", "a"), record([]byte{}, "traceparent", "b"), // the third is a duplicate
		record(v, "retry_topic-attempts", "2"), record(v, "retry_topic-attempts", "3"), record(v, "retry_topic-attempts", "3"), // here, too
		record(v, "try", "2"))
	topic, err := audit.OpenTopic(audited.Context(t), client, "t", audit.Selection{})
	if err != nil {
		t.Fatal(err)
	}
	if r := auditTopic(t, topic, Options{IDHeader: "id", Deliveries: "try"}); r.Found(DuplicateByID) != 2 {
		t.Errorf("found %s", found(r))
	}
}

// A listener passes the headers of its input on. It has written 40 bookings twice, and 10 only in its retry.
func TestCopiedDeliveryHeadersGetNoAllClear(t *testing.T) {
	t.Parallel()
	cluster, client := audited.Cluster(t)
	audited.CreateTopic(t, client, "t", 1, nil)
	bookings := func(from, to int, headers ...kgo.RecordHeader) (all []*kgo.Record) {
		for n := from; n < to; n++ {
			all = append(all, &kgo.Record{Topic: "t", Value: fmt.Appendf(nil, `{"id":%d}`, n+1), Headers: headers})
		}
		return all
	}
	audited.Produce(t, audited.Client(t, cluster), bookings(0, 90)...)
	audited.Produce(t, audited.Client(t, cluster), bookings(50, 100, kgo.RecordHeader{Key: "retry_topic-attempts", Value: []byte("2")})...)
	topic, err := audit.OpenTopic(audited.Context(t), client, "t", audit.Selection{})
	if err != nil {
		t.Fatal(err)
	}
	for by, isCounted := range map[string]bool{"json:id": true, "content": true, "json:id+header:retry_topic-attempts": false} {
		id, err := identity.Parse(by)
		if err != nil {
			t.Fatal(err)
		}
		r := auditTopic(t, topic, Options{Identity: id})
		if strings.HasPrefix(r.Verdict, "Not confirmed: 40 of 140") != isCounted || strings.Contains(r.String(), "other delivery headers: ") != isCounted {
			t.Errorf("by %s: %v", by, r)
		}
	}
}
