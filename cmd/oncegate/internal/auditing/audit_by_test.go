package auditing_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/oncegate/oncegate/cmd/oncegate/internal/clitest"
	"github.com/oncegate/oncegate/internal/audit/scan"
)

// A rule leaves out less than the audit finds in some cases. The result says so.
func TestAuditTellsWhatARuleWouldDo(t *testing.T) {
	t.Parallel()
	broker := clitest.Broker(t, "spread", "committed")
	client := clitest.Producer(t, broker)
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
	clitest.Produce(t, client, "spread", all...)
	clitest.Produce(t, client, "compacted", all...)
	transactional := clitest.Producer(t, broker, kgo.TransactionalID("x"))
	if err := transactional.BeginTransaction(); err != nil {
		t.Fatal(err)
	}
	clitest.Produce(t, transactional, "committed", all...)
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
		r := clitest.AuditJSON(t, broker, c.topic, "--by", c.by, "--window", c.window)
		if r.Found(scan.DuplicateByID) != c.found || r.Rule.LeftOut != c.leftOut || !strings.Contains(r.String(), c.note) {
			t.Errorf("%+v: %+v\n%v", c, r.Rule, &r)
		}
	}
}
