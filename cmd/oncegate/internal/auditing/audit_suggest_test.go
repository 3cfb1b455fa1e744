package auditing_test

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/oncegate/oncegate/cmd/oncegate/internal/auditing"
	"github.com/oncegate/oncegate/cmd/oncegate/internal/clitest"
)

// suggestBroker has two topics with ids, of which one is repeated after two hours, and an empty one.
func suggestBroker(t *testing.T) string {
	broker := clitest.Broker(t, "pay-eu", "pay-us", "empty")
	var all []kgo.Record
	for i := range 121 {
		all = append(all, kgo.Record{
			Value: fmt.Appendf(nil, `{"event_id":"%x"}`, sha256.Sum256([]byte{byte(i % 120)})), Timestamp: time.Unix(1_700_000_000+60*int64(i), 0),
		})
	}
	client := clitest.Producer(t, broker)
	clitest.Produce(t, client, "pay-eu", all...)
	clitest.Produce(t, client, "pay-us", all...)
	return broker
}

func TestSuggestCommand(t *testing.T) {
	t.Parallel()
	broker := suggestBroker(t)
	const both = "IDEMPOTENCY_KEYS='pay-eu json:event_id enforce; pay-us json:event_id enforce'\n"
	for _, c := range []struct {
		args           string
		code           int
		stdout, stderr string
	}{
		{"--topic pay-eu", 0, "  IDEMPOTENCY_KEYS='pay-eu json:event_id enforce'\n\nrecords with this id: 121 of 121\nduplicates that it would have stopped among these records: 1\ntime from the original: 2h0m0s", ""},
		{"--topic pay-eu --window 1h", 0, "enforce window=4h'", ""},
		{"--topic pay-eu --sample 50", 0, "sampled: 50 of 121 offsets", ""},
		{"--topic pay-eu --to 120", 0, "json:event_id observe'", ""},
		{"--topic pay-eu --sample 100 --to 120", 0, "none of the 100 records that were read repeats an id", ""},
		{"--topic pay-eu --to 120", 0, "json:event_id enforce dead-letter=pay-eu-skipped'", ""},
		{"--topic pay-*", 0, both, ""},
		{"--topic pay-us --topic pay-eu", 0, both, ""},
		{"--topic *,!empty", 0, both, ""},
		{"--topic empty", 1, "no rule: there are no records", ""},
		{"--topic *", 1, both, ""},
		{"--topic nope,pay-*", 2, both, `topic "nope" doesn't exist`},
		{"--topic nope*", 2, "", "no topic matches nope*"},
		{"--topic a/b", 2, "", "can't be the name of a topic"},
		{"", 2, "", "--topic is missing"},
		{"--topic t --by json:id", 2, "", "--by has no effect with --suggest"},
		{"--topic t --sample 0", 2, "", "--sample must be 1 or more"},
		{"--topic t --memory 1KiB", 2, "", "too little"},
		{"--topic t --brokers 127.0.0.1:1", 2, "", "none of 127.0.0.1:1 can be reached"},
	} {
		run := clitest.Audit(t, strings.Fields("--suggest --brokers "+broker+" "+c.args)...)
		if run.Code != c.code || !strings.Contains(run.Stdout, c.stdout) || !strings.Contains(run.Stderr, c.stderr) || c.stderr == "" && run.Stderr != "" {
			t.Errorf("%s: exit code %d\n%s%s", c.args, run.Code, run.Stdout, run.Stderr)
		}
	}

	clitest.Set(t, "IDEMPOTENCY_WINDOW=90m")
	run := clitest.Audit(t, "--suggest", "--brokers", broker, "--topic", "empty,nope,pay-eu", "--json")
	var got auditing.Suggestions
	if err := json.Unmarshal([]byte(run.Stdout), &got); err != nil {
		t.Fatal(err)
	}
	if run.Code != 2 || got.Rules != "pay-eu json:event_id enforce window=4h" || got.Topics[0].NoRule.Code != "empty" || got.Topics[1].Error == "" ||
		got.Topics[2].Suggestion.Apart.Max != 2*time.Hour.Milliseconds() {
		t.Errorf("exit code %d\n%s", run.Code, run.Stdout)
	}

	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	var out bytes.Buffer
	if code := auditing.Audit(ctx, nil, []string{"--suggest", "--brokers", broker, "--topic", "pay-eu"}, &out, &out); code != 2 {
		t.Errorf("cancelled: exit code %d\n%s", code, &out)
	}
}
