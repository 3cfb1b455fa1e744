package restore_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/oncegate/oncegate/cmd/oncegate/internal/clitest"
	"github.com/oncegate/oncegate/test/kit/audited"
)

// restoreStep is a run of restore for the topic payments, and what must follow.
type restoreStep struct {
	rule, args string
	code       int
	records    int64
	says       []string // in this order
}

func (s restoreStep) run(t *testing.T, broker string) string {
	t.Helper()
	clitest.Set(t, "IDEMPOTENCY_KEYS="+s.rule)
	var out strings.Builder
	code := clitest.Run(t, append([]string{"restore", "--brokers", broker, "--topic", "payments"}, strings.Fields(s.args)...), &out, &out)
	rest, saysAll := out.String(), true
	for _, text := range s.says {
		var found bool
		_, rest, found = strings.Cut(rest, text)
		saysAll = saysAll && found
	}
	if records := clitest.AuditJSON(t, broker, "payments").Records; code != s.code || records != s.records || !saysAll {
		t.Errorf("%s with %q: exit code %d, %d records; want %+v:\n%s", s.args, s.rule, code, records, s, &out)
	}
	return out.String()
}

// There are 20 payments, a repeat of each with a new time, and another payment under a known id, which is sent twice.
func TestRestoreConflicts(t *testing.T) {
	t.Parallel()
	broker := clitest.Broker(t, "payments", "left-out")
	gate := clitest.Producer(t, clitest.GateBefore(t, broker, "IDEMPOTENCY_KEYS="+clitest.PaymentsRule))
	for second := range time.Duration(2) {
		var all []kgo.Record
		for n := range 20 {
			all = append(all, clitest.Payment(fmt.Sprint("pay-", n), fmt.Sprint("acct-", n), 1250, second))
		}
		clitest.Produce(t, gate, "payments", all...)
	}
	other := clitest.Payment("pay-7", "acct-99", 9900, 2)
	other.Key = []byte("acct-99\x1b[2J")
	clitest.Produce(t, gate, "payments", other, clitest.Payment("pay-7", "acct-99", 9900, 3))

	const withoutCompare, letters = "payments json:id enforce dead-letter=left-out", "--dead-letter left-out "
	for _, step := range []restoreStep{
		{"", letters + "--conflicts", 2, 20, []string{"needs the rule for payments"}},
		{"other json:id enforce compare=json:amount", letters + "--conflicts", 2, 20, []string{"needs the rule for payments"}},
		{withoutCompare, "--conflicts", 2, 20, []string{"neither ignore= nor compare="}},
		{"payments jsn:id", "--conflicts", 2, 20, []string{"IDEMPOTENCY_KEYS, rule 1"}},
		{"payments json:di enforce compare=json:amount", letters + "--conflicts", 2, 20, []string{"none of the dead letters has such an id"}},
		{"payments json:id enforce compare=json:amnt", letters + "--conflicts", 0, 20, []string{"No message has json:amnt"}},
		{clitest.PaymentsRule, "--conflicts --all", 2, 20, []string{"excludes"}},
		{"payments jsn:id", letters + "--by json:id", 1, 20, []string{"rule is not used", "22 dead letters differ", "set IDEMPOTENCY_KEYS"}},
		{clitest.PaymentsRule, "--by json:id", 1, 20, []string{": 2 dead letters differ", "use --conflicts"}},
		{clitest.PaymentsRule, "--by json:id+content --dry-run", 0, 20, []string{"puts back 21 messages that the rule has found equal", "would be put back into payments: 22"}},
		{"", letters + "--by json:id+content --dry-run", 0, 20, []string{"puts back 20 messages that the rule has found equal"}},
		{clitest.PaymentsRule, "--conflicts --dry-run", 0, 20, []string{
			"conflict: json:id pay-7\n", "stored at 0/7", "json:account acct-7", `"amount":1250`, "dead letter 0/20", "json:account acct-99", "base64:", `"amount":9900`,
			"would be put back into payments: 1\nskipped, since they equal a message with their id: 21\n",
		}},
		{clitest.PaymentsRule, "--conflicts", 0, 21, []string{"put back into payments: 1\n"}},
		{clitest.PaymentsRule, "--conflicts", 0, 21, []string{"put back into payments: 0\n"}},
		{clitest.PaymentsRule, "--by json:id", 0, 21, []string{"put back into payments: 0\n"}},
	} {
		if out := step.run(t, broker); strings.Contains(out, "\x1b") {
			t.Errorf("%s: a record key controls the terminal: %q", step.args, out)
		}
	}

	// The rule comes from a file, unless IDEMPOTENCY_KEYS has one.
	clitest.Set(t, "IDEMPOTENCY_KEYS_FILE="+clitest.FileWith(t, withoutCompare))
	restoreStep{"", "--conflicts", 2, 21, []string{"neither ignore= nor compare="}}.run(t, broker)
	restoreStep{clitest.PaymentsRule, "--conflicts", 0, 21, nil}.run(t, broker)

	// Kafka deletes the originals. The true repeat of pay-7 differs from the only message that still has its id.
	clitest.DeleteUpTo(t, broker, 20)
	restoreStep{clitest.PaymentsRule, "--conflicts", 0, 1, []string{"put back into payments: 0\n", "too old to compare, since their original may be gone: 20\n"}}.run(t, broker)
}

// The rule had no compare= at first, so the header of each letter says that it differs. And the letters of one batch name no
// offset.
func TestRestoreConflictsComparesWithTheTopic(t *testing.T) {
	t.Parallel()
	broker := clitest.Broker(t, "payments", "left-out")
	gate := clitest.Producer(t, clitest.GateBefore(t, broker, "IDEMPOTENCY_KEYS=payments json:id enforce dead-letter=left-out"), kgo.ProducerLinger(100*time.Millisecond))
	clitest.Produce(t, gate, "payments", clitest.Payment("a", "1", 5, 0), clitest.Payment("a", "1", 5, 1), clitest.Payment("a", "1", 6, 2))
	restoreStep{clitest.PaymentsRule, "--conflicts", 0, 2, []string{"put back into payments: 1\n"}}.run(t, broker)
	clitest.DeleteUpTo(t, broker, 1)
	restoreStep{clitest.PaymentsRule, "--conflicts", 0, 1, []string{"put back into payments: 0\n", "stored before: 1\n"}}.run(t, broker)
}

// Earlier releases took 0 for an id, and their letters must still come back. Here a second part makes the gate skip it.
func TestRestoreConflictsWhoseIDWasNeverSet(t *testing.T) {
	t.Parallel()
	broker := clitest.Broker(t, "payments", "left-out")
	gate := clitest.Producer(t, clitest.GateBefore(t, broker, "IDEMPOTENCY_KEYS=payments json:id+json:account enforce dead-letter=left-out"))
	clitest.Produce(t, gate, "payments", clitest.Payment("0", "1", 5, 0))
	clitest.Produce(t, gate, "payments", clitest.Payment("0", "1", 5, 1), clitest.Payment("0", "1", 6, 2))
	restoreStep{clitest.PaymentsRule, "--conflicts", 0, 2, []string{"put back into payments: 1\n"}}.run(t, broker)
	restoreStep{clitest.PaymentsRule, "--conflicts", 0, 2, []string{"put back into payments: 0\n"}}.run(t, broker)
}

// One conflict is the newest message of its record key. The other's record key has got a later value.
func TestRestoreConflictsKeepsLastValues(t *testing.T) {
	t.Parallel()
	for policy, rule := range map[string]string{"compact": clitest.PaymentsRule, "delete": clitest.PaymentsRule + " precaution=on"} {
		broker := clitest.Broker(t, "left-out")
		audited.CreateTopic(t, clitest.Producer(t, broker), "payments", 1, map[string]*string{"cleanup.policy": &policy})
		gate := clitest.Producer(t, clitest.GateBefore(t, broker, "IDEMPOTENCY_KEYS="+rule))
		clitest.Produce(t, gate, "payments", clitest.Payment("a", "1", 5, 0), clitest.Payment("b", "2", 5, 0))
		clitest.Produce(t, gate, "payments", clitest.Payment("a", "1", 6, 1), clitest.Payment("b", "2", 6, 1))
		clitest.Produce(t, gate, "payments", clitest.Payment("c", "2", 7, 2))
		for _, count := range []string{"1", "0"} {
			restoreStep{rule, "--conflicts", 1, 4, []string{"1 dead letters stay out, since the compacted topic", "put back into payments: " + count}}.run(t, broker)
		}
	}
}
