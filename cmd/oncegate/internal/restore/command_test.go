package restore_test

import (
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/oncegate/oncegate/cmd/oncegate/internal/clitest"
	"github.com/oncegate/oncegate/test/kit/audited"
	"github.com/oncegate/oncegate/test/kit/tier"
)

// A wrong rule has left out updates of a compacted topic. One row has got a newer value since.
func TestRestore(t *testing.T) {
	t.Parallel()
	broker := clitest.Broker(t, "left-out", "other")
	direct, policy := clitest.Producer(t, broker), "compact"
	audited.CreateTopic(t, direct, "rows", 1, map[string]*string{"cleanup.policy": &policy})
	gate := clitest.Producer(t, clitest.GateBefore(t, broker, "IDEMPOTENCY_KEYS=rows,other json:row enforce dead-letter=left-out"))
	began := time.Now().Add(-time.Minute)
	row := func(key, event string, second time.Duration) kgo.Record {
		return kgo.Record{Key: []byte(key), Value: []byte(`{"row":"` + key + `","event":` + event + `}`), Timestamp: began.Add(second * time.Second)}
	}
	clitest.Produce(t, gate, "rows", row("a", "1", 0), row("b", "2", 0), row("a", "3", 1), row("b", "4", 1), row("a", "3", 2))
	clitest.Produce(t, gate, "other", row("a", "1", 0), row("a", "2", 0))
	clitest.Produce(t, direct, "rows", row("b", "5", 3))
	clitest.Produce(t, direct, "left-out", row("no", "0", 0))

	const rows = "--dead-letter left-out --topic rows "
	for _, step := range []struct {
		args    string
		code    int
		says    string
		records int64
	}{
		{"--topic rows --all", 2, "--dead-letter is missing", 3},
		{"--dead-letter rows --all", 2, "--topic is missing", 3},
		{"--dead-letter rows --topic rows --all", 2, "the same topic", 3},
		{"--dead-letter none --topic rows --all", 2, `"none" doesn't exist`, 3},
		{rows, 2, "--by is missing", 3},
		{rows + "--by json:event --all", 2, "exclude each other", 3},
		{rows + "--by jsn:event", 2, "jsn", 3},
		{rows + "--by json:evnt", 2, "none of the dead letters has such an id", 3},
		{rows + "--by json:event --dry-run", 1, "would be put back into rows: 1\n", 3},
		{rows + "--by json:event --dry-run", 1, "These are not in rows:\n  json:event 3, dead letter 0/0 of ", 3},
		{rows + "--by json:event", 1, "put back into rows: 1\nskipped, since their id is stored: 1\nskipped, since the topic is compacted and their record key may have a later message: 1\nother messages in left-out: 2\n", 4},
		{rows + "--by json:event", 1, "put back into rows: 0\n", 4},
		{rows + "--all", 0, "put back into rows: 3\n", 7},
	} {
		var out strings.Builder
		code := clitest.Run(t, append([]string{"restore", "--brokers", broker}, strings.Fields(step.args)...), &out, &out)
		records := clitest.AuditJSON(t, broker, "rows").Records
		if code != step.code || !strings.Contains(out.String(), step.says) || records != step.records {
			t.Errorf("%s: exit code %d, %d records:\n%s", step.args, code, records, &out)
		}
	}
}

// A run that puts nothing back says why, unless nothing is missing.
func TestRestoreGivesNoFalseAllClear_Slow(t *testing.T) {
	tier.SkipUnlessNamed(t)
	broker := clitest.Broker(t, "left-out", "payments", "other", "empty")
	gate := clitest.GateBefore(t, broker, "IDEMPOTENCY_KEYS=payments json:order enforce dead-letter=left-out")
	payment := func(id string) kgo.Record { return kgo.Record{Value: []byte(`{"order":1,"cents":5,"id":` + id + `}`)} }
	clitest.Produce(t, clitest.Producer(t, gate), "payments", payment("1"), payment("2"), payment("1"))
	clitest.Produce(t, clitest.Producer(t, broker), "other", payment("1"))
	const topics = "--dead-letter left-out --topic payments "
	for _, step := range []struct {
		brokers, args string
		code          int
		begins        string
		records       int64
	}{
		{gate, topics + "--by json:id --dry-run", 0, "would be put back into payments: 1\n", 1},
		{broker, "--dead-letter payments --topic left-out --by json:id", 2, "oncegate restore: the topics are swapped: write " + strings.TrimSpace(topics), 1},
		{broker, "--dead-letter other --topic payments --all", 2, "oncegate restore: other has messages, but no dead letter", 1},
		{broker, "--dead-letter left-out --topic other --by json:id", 0, "Nothing to put back: left-out has no dead letter of other, but some of payments.", 1},
		{broker, "--dead-letter empty --topic payments --by json:id", 0, "Nothing to put back: empty is empty.", 1},
		{broker, topics + "--by json:order", 1, "Messages may be missing: 1 dead letters differ from the stored message with their id, and --by json:order is the identity of the rule", 1},
		{broker, topics + "--by json:cents", 0, "Messages may be missing: 1 dead letters differ", 1},
		{gate, topics + "--by json:id", 2, "oncegate restore: --brokers names an Oncegate, and its rule has skipped 1 ", 1},
		{gate, topics + "--all", 2, "oncegate restore: --brokers names an Oncegate", 1},
		{clitest.GateBefore(t, broker), topics + "--by json:id", 0, "put back into payments: 1\n", 2},
		{broker, topics + "--by json:order", 0, "put back into payments: 0\n", 2},
	} {
		var out strings.Builder
		code := clitest.Run(t, append([]string{"restore", "--brokers", step.brokers}, strings.Fields(step.args)...), &out, &out)
		records := clitest.AuditJSON(t, broker, "payments").Records
		if code != step.code || !strings.HasPrefix(out.String(), step.begins) || records != step.records {
			t.Errorf("%s: exit code %d, %d records:\n%s", step.args, code, records, &out)
		}
	}
}
