package restore_test

import (
	"fmt"
	"strconv"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/oncegate/oncegate/cmd/oncegate/internal/clitest"
)

const threeWords = "payments json:id enforce"

// webhook takes the rest of a JSON object, and the value of a kind header. That may be empty.
func webhook(id int, fields, kind string) kgo.Record {
	r := kgo.Record{Value: fmt.Appendf(nil, `{"id":"evt-%d",%s}`, id, fields)}
	if kind != "" {
		r.Headers = []kgo.RecordHeader{{Key: "X-Shop-Topic", Value: []byte(kind)}}
	}
	return r
}

func webhooks(first, end int, fields, kind string) (all []kgo.Record) {
	for id := first; id < end; id++ {
		all = append(all, webhook(id, fields, kind))
	}
	return all
}

func TestConflictsInTheKindArePutBackOnce(t *testing.T) {
	t.Parallel()
	broker, send := clitest.RuledPayments(t, threeWords)
	events := []kgo.Record{webhook(1, `"sum":5`, "created"), webhook(1, `"sum":5`, "paid"), webhook(1, `"sum": 5.0`, "paid"), webhook(1, `"sum":5`, "updated")}
	send(events...)
	clitest.Expect(t, "check kafka --strict", 1, "open conflicts of payments: 2. Of these, 2 differ in header:X-Shop-Topic")
	clitest.Expect(t, clitest.FindPayments+"--id evt-1", 0, "2 missing", "header:X-Shop-Topic created", "differs from 0/0 in header:X-Shop-Topic")
	clitest.Expect(t, clitest.ListConflicts, 0, "header:X-Shop-Topic created", "header:X-Shop-Topic paid", "They differ in header:X-Shop-Topic.", "!ignore=")
	clitest.Expect(t, clitest.RestorePayments+"--close-stored", 0, "open conflicts of payments: 2")
	clitest.Expect(t, clitest.RestoreLetter+"0/0-9", 0, "into payments: 2\n", "open conflicts of payments: 0")
	send(events...)
	clitest.ExpectOpen(t, 0)
	clitest.ExpectRecords(t, broker, "payments", 3)
	clitest.Expect(t, "audit --topic payments --by json:id --list csv", 1, "!evt-1")
}

// With dead-letter=, the tools compare the repeats, too.
func TestToolsAgreeWithTheWriteOnRepeats(t *testing.T) {
	t.Parallel()
	broker, send := clitest.RuledPayments(t, threeWords+" ignore=json:try dead-letter=left-out")
	send(webhook(1, `"sum":5,"to":"a"`, "paid"))
	send(webhook(1, `"to":"a","sum":5.0`, "paid"), webhook(1, `"sum":5,"to":"a"`, ""), webhook(1, `"sum":5,"to":"a","try":2`, "paid"))
	clitest.Expect(t, "check kafka --strict", 0, "Ready")
	clitest.Expect(t, clitest.FindPayments+"--id evt-1", 0, "evt-1: 1 stored, 3 skipped\n", "!conflict")
	clitest.Expect(t, clitest.RestorePayments+"--conflicts", 0, "into payments: 0\n", "equal a message with their id: 3\n")
	clitest.ExpectRecords(t, broker, "payments", 1)
}

func TestConflictsGoBackInBulkOnlyIfTheRuleSaysWhatCounts(t *testing.T) {
	t.Parallel()
	const fields = `"sum":%d,"attempt":%d,"sent_at":"2027-01-09T10:00:0%dZ"`
	broker, send := clitest.RuledPayments(t, threeWords)
	clitest.Expect(t, clitest.RestorePayments+"--conflicts", 0, "Nothing to put back")
	send(webhooks(0, 10, fmt.Sprintf(fields, 5, 1, 0), "")...)
	send(webhooks(0, 3, fmt.Sprintf(fields, 5, 2, 0), "")...)
	send(webhook(3, fmt.Sprintf(fields, 6, 1, 0), ""))
	send(webhook(4, fmt.Sprintf(fields, 5, 2, 0), ""))
	send(webhooks(5, 7, fmt.Sprintf(fields, 5, 1, 1), "")...)
	clitest.Expect(t, clitest.ListConflicts, 0, "7 conflicts need a decision", "  4 differ in json:attempt\n  2 differ in json:sent_at\n  1 differs in json:sum\n",
		"give the rule ignore=json:sent_at.", "Who counts in json:attempt?", "!ignore=json:attempt", "!ignore=json:sum")
	clitest.Expect(t, "check kafka", 0, "Of these, 4 differ in json:attempt; 2 differ in json:sent_at; 1 differs in json:sum")
	clitest.Expect(t, clitest.RestorePayments+"--conflicts", 2, "4 differ in json:attempt\n", "--letter 0/0-2,0/4 --dry-run\n", "--letter 0/5-6 --dry-run\n", "--letter 0/3 --dry-run\n")
	clitest.Expect(t, clitest.RestorePayments+"--conflicts --since 1h", 2, "has put nothing back")

	clitest.Set(t, "IDEMPOTENCY_KEYS="+threeWords+" ignore=json:attempt")
	clitest.Expect(t, clitest.RestorePayments+"--conflicts", 2, "2 conflicts differ from their originals only in times", "ignore=json:attempt+json:sent_at.")
	clitest.ExpectRecords(t, broker, "payments", 10)
	clitest.Set(t, "IDEMPOTENCY_KEYS="+threeWords+" ignore=json:attempt+json:sent_at")
	clitest.Expect(t, clitest.RestorePayments+"--conflicts", 0, "into payments: 1\n", "had them already: 6\n", "open conflicts of payments: 0")

	// What was closed only because a part was ignored is open again without that option.
	clitest.Set(t, "IDEMPOTENCY_KEYS="+threeWords)
	clitest.Expect(t, clitest.ListConflicts, 0, "open conflicts of payments: 6")
}

// An earlier release compares no kind. So its restore finds each of these in the topic, and says so in a decision.
func TestADecisionThatWasBlindToTheKindClosesNothing(t *testing.T) {
	t.Parallel()
	broker, send := clitest.RuledPayments(t, threeWords+" dead-letter=left-out")
	send(webhook(1, `"sum":5`, "created"), webhook(2, `"sum":5`, ""))
	send(webhook(1, `"sum":5`, "paid"), webhook(2, `"sum":6`, ""))
	direct := clitest.Producer(t, broker)
	for offset, r := range []kgo.Record{webhook(1, `"sum":5`, "paid"), webhook(2, `"sum":6`, "")} {
		for _, h := range [][2]string{
			{"decided-topic", "payments"}, {"decided-partition", "0"}, {"decided-timestamp", "1"}, {"decided-rule", "payments json:id"},
			{"decided-first-partition", "0"}, {"decided-first-offset", strconv.Itoa(offset)}, {"decided-differs", "true"},
			{"decision-letter", strconv.Itoa(offset)}, {"decision-identity", "json:id"}, {"decision-compare", "content"},
			{"decision-inferred", "true"}, {"decision", "stored"},
		} {
			r.Headers = append(r.Headers, kgo.RecordHeader{Key: "oncegate-" + h[0], Value: []byte(h[1])})
		}
		clitest.Produce(t, direct, "left-out", r)
	}
	clitest.Expect(t, "check kafka", 0, "open conflicts of payments: 1. Of these, 1 differs in header:X-Shop-Topic")

	// This release finds the same only if the topic has that kind.
	clitest.Produce(t, direct, "payments", webhook(1, `"sum":5`, "paid"))
	clitest.Expect(t, clitest.RestorePayments+"--close-stored", 0, "had them already: 1\n", "open conflicts of payments: 0")
}

func TestAConflictThatWasSentAgainIsSeenWithoutCompare(t *testing.T) {
	t.Parallel()
	_, send := clitest.RuledPayments(t, threeWords+" ignore=json:sent")
	send(clitest.Payment("a", "1", 5, 0))
	send(clitest.Payment("a", "1", 6, 1))
	send(clitest.Payment("b", "1", 6, 2), clitest.Payment("c", "1", 7, 3))
	clitest.Expect(t, clitest.ListConflicts, 0, "Later messages with equal compared parts: 1\n    id b,", "may not be recognised")
}
