package main

import (
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/oncegate/oncegate/test/audited"
)

// A wrong rule has left out updates of a compacted topic. One row has got a newer value since.
func TestRestore(t *testing.T) {
	broker := auditBroker(t, "left-out", "other")
	direct, policy := auditProducer(t, broker), "compact"
	audited.CreateTopic(t, direct, "rows", 1, map[string]*string{"cleanup.policy": &policy})
	gate := auditProducer(t, gateBefore(t, broker, "IDEMPOTENCY_KEYS=rows,other json:row enforce dead-letter=left-out"))
	began := time.Now().Add(-time.Minute)
	row := func(key, event string, second time.Duration) kgo.Record {
		return kgo.Record{Key: []byte(key), Value: []byte(`{"row":"` + key + `","event":` + event + `}`), Timestamp: began.Add(second * time.Second)}
	}
	produceForAudit(t, gate, "rows", row("a", "1", 0), row("b", "2", 0), row("a", "3", 1), row("b", "4", 1), row("a", "3", 2))
	produceForAudit(t, gate, "other", row("a", "1", 0), row("a", "2", 0))
	produceForAudit(t, direct, "rows", row("b", "5", 3))
	produceForAudit(t, direct, "left-out", row("no", "0", 0))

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
		{rows + "--by json:event", 1, "put back into rows: 1\nskipped, since their id is stored: 1\nskipped, since the topic is compacted and their record key may have a later message: 1\nother messages in left-out: 2\n", 4},
		{rows + "--by json:event", 1, "put back into rows: 0\n", 4},
		{rows + "--all", 0, "put back into rows: 3\n", 7},
	} {
		var out strings.Builder
		code := run(t.Context(), append([]string{"restore", "--brokers", broker}, strings.Fields(step.args)...), &out, &out)
		records := auditJSON(t, broker, "rows").Records
		if code != step.code || !strings.Contains(out.String(), step.says) || records != step.records {
			t.Errorf("%s: exit code %d, %d records:\n%s", step.args, code, records, &out)
		}
	}
}
