package cli

import (
	"encoding/json"
	"fmt"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/oncegate/oncegate/cmd/oncegate/internal/find"
)

// ruledPayments starts a broker and an Oncegate, and gives the commands their settings. send writes through that Oncegate.
func ruledPayments(t *testing.T, rule string) (broker string, send func(...kgo.Record)) {
	t.Helper()
	broker = auditBroker(t, "payments", "left-out")
	gate := auditProducer(t, gateBefore(t, broker, "IDEMPOTENCY_KEYS="+rule))
	checkWith(t, "UPSTREAM_BROKERS="+broker, "IDEMPOTENCY_KEYS="+rule)
	return broker, func(all ...kgo.Record) { produceForAudit(t, gate, "payments", all...) }
}

// expectCommand runs a command line as a shell splits it. The output must have the texts in their order, and none of those
// that begin with !.
func expectCommand(t *testing.T, line string, code int, texts ...string) string {
	t.Helper()
	words, err := exec.Command("sh", "-c", `printf '%s\0' `+strings.TrimPrefix(line, "oncegate ")).Output()
	if err != nil {
		t.Fatalf("%s: %v", line, err)
	}
	var out strings.Builder
	got := Run(t.Context(), strings.Split(strings.TrimSuffix(string(words), "\x00"), "\x00"), &out, &out)
	rest, isRight := out.String(), got == code
	for _, text := range texts {
		if unwanted, ok := strings.CutPrefix(text, "!"); ok {
			isRight = isRight && !strings.Contains(out.String(), unwanted)
			continue
		}
		var found bool
		_, rest, found = strings.Cut(rest, text)
		isRight = isRight && found
	}
	if !isRight {
		t.Errorf("%s: exit code %d; want %d and %q:\n%s", line, got, code, texts, &out)
	}
	if unsafe := unsafeAdvice(out.String(), false); unsafe != nil && !strings.Contains(line, "--json") {
		t.Errorf("%s advises %q", line, unsafe)
	}
	return out.String()
}

func findStory(t *testing.T, args string) *find.Story {
	t.Helper()
	var r find.Report
	if err := json.Unmarshal([]byte(expectCommand(t, "find --topic payments --json "+args, 0, "!\x1b", "!\u202e")), &r); err != nil {
		t.Fatal(err)
	}
	return r.IDs[0]
}

func TestFindOnePaymentAndPutItBack(t *testing.T) {
	broker, send := ruledPayments(t, paymentsRule)
	send(sentPayment("a", "1", 5, 0), sentPayment("b", "2", 5, 0), sentPayment("c", "3", 5, 0), sentPayment("d", "4", 5, 0))
	send(sentPayment("b", "2", 5, 1), sentPayment("a", "1", 6, 2), sentPayment("b", "2", 6, 1800), sentPayment("b", "2", 6, 1801), sentPayment("c", "9", 5, 3000))

	const search = "find --topic payments "
	expectCommand(t, search+"--id b", 0, "b: 1 stored, 3 skipped, 1 missing", "stored at 0/1", "repeat of 0/1",
		"conflict: differs from 0/1 in json:amount; not in the topic", "equals an earlier dead letter",
		"  oncegate restore --topic payments --letter 0/2\n", "read payments: 4 messages, back to 2", "read left-out: 5 messages")
	expectCommand(t, search+"--id ' d ' --id e", 1, "d: 1 stored, 0 skipped", "e: not found", "!restore")
	expectCommand(t, search+"--id b --id d --since 40m", 1, "b: 1 stored, 2 skipped, 1 missing", "--letter 0/2\n", "d: not found")
	expectCommand(t, search+"--id a --since 40m", 1, "a: not found")
	expectCommand(t, search+"--id 9 --by json:account", 0, "it was skipped by its json:id", "!--conflicts")
	expectCommand(t, search+"--id a --by json:di", 2, "none of the 4 messages of payments has json:di")
	expectCommand(t, search+"--id a --dead-letter none", 2, "stored at 0/0", "the dead letters were not read")
	expectCommand(t, search+"--id a --by content", 2, "the whole message")
	expectCommand(t, search+"--id a b", 2, "its own --id")
	expectCommand(t, search, 2, "--id is missing")
	expectCommand(t, "find --topic other --id a", 2, "there is no rule for other")
	expectCommand(t, "restore --topic payments --conflicts --id ''", 2, "it names no id")
	expectCommand(t, "restore --topic payments --conflicts --id e", 1, "No dead letter has the id e", "into payments: 0\n")
	expectCommand(t, "restore --topic payments --all --id b --dry-run", 0, "into payments: 3\n")
	expectCommand(t, "check kafka", 0, "Messages may be missing", "open conflicts of payments: 3", "!Ready")

	command := findStory(t, "--id b --since 40m").Restore
	if !strings.Contains(command, "--conflicts --since 2") {
		t.Errorf("%s would put back letters that were not shown", command)
	}
	expectCommand(t, command, 0, "put back into payments: 1\n")
	expectCommand(t, command, 0, "put back into payments: 0\n")
	expectCommand(t, search+"--id b", 0, "b: 2 stored, 3 skipped\n", "it is in the topic now, as 0/4", "!restore")
	expectCommand(t, "check kafka", 0, "open conflicts of payments: 2", "1 put back")
	expectCommand(t, "restore --topic payments --conflicts --since 20m", 0, "put back into payments: 1\n")
	expectCommand(t, "restore --topic payments --conflicts --id a --id c", 0, "put back into payments: 1\n")
	expectCommand(t, "check kafka", 0, "Ready.", "3 put back", "!conflict", "!other content")

	// Another message with a known id, which has no dead letter, still speaks against the rule.
	produceForAudit(t, auditProducer(t, broker), "payments", sentPayment("b", "7", 7, 3100))
	expectCommand(t, "check kafka", 1, "Not ready", "would skip 1 of")
}

// Whatever an id holds, the printed command puts back its conflict, and no other.
func TestFindOddIDsOfSeveralParts(t *testing.T) {
	_, send := ruledPayments(t, "payments json:n+header:id enforce compare=json:amount dead-letter=left-out")
	typedAs := map[string]string{
		"it's $(echo x) `a` *": `it\'s' $(echo x) ` + "`a` *'", "a+b": "a+b", `"quoted"`: "quoted", "end ": "end", "ä\u202e": "base64:w6TigK4=",
		"\x1b[2J": "base64:G1sySg==", strings.Repeat("\xab", 16): "abababab-abab-abab-abab-abababababab",
	}
	for amount := range 2 {
		for id := range typedAs {
			send(kgo.Record{Key: []byte(id), Value: fmt.Appendf(nil, `{"n":7,"amount":%d}`, amount), Headers: []kgo.RecordHeader{{Key: "id", Value: []byte(id)}}})
		}
	}
	expectCommand(t, "find --topic payments --id 7", 2, "an id has 2 parts", "json:n, header:id")
	expectCommand(t, "restore --topic payments --conflicts --id 7+end", 1, "No dead letter")
	for _, typed := range typedAs {
		expectCommand(t, "find --topic payments --id 7+"+typed, 0, "1 missing", "!\x1b", "!\u202e")
		expectCommand(t, findStory(t, "--id 7+"+typed).Restore, 0, "put back into payments: 1\n")
	}
}

func TestFindProvesNoConflictWithoutCompare(t *testing.T) {
	_, send := ruledPayments(t, "payments json:id enforce dead-letter=left-out")
	first := sentPayment("a", "1", 5, 0)
	send(first)
	send(first, sentPayment("a", "1", 5, 1))
	expectCommand(t, "find --topic payments --id a", 0, "repeat of 0/0", "differs from 0/0 in json:sent;", "compare=", "!oncegate restore")
}

func TestFindListsAConflictBehindAFloodOfRepeats(t *testing.T) {
	_, send := ruledPayments(t, paymentsRule)
	send(sentPayment("a", "1", 5, 0))
	send(slices.Repeat([]kgo.Record{sentPayment("a", "1", 5, 1)}, 1100)...)
	send(sentPayment("a", "1", 6, 2))
	if s := findStory(t, "--id a"); s.Skipped != 1101 || s.Unlisted != 100 || s.Letters[1000].Kind != find.Conflict {
		t.Errorf("%d skipped, %d not listed", s.Skipped, s.Unlisted)
	}
}

func TestToolsCompareNumbersByValue(t *testing.T) {
	broker, send := ruledPayments(t, paymentsRule)
	pay := func(id, amount string) kgo.Record {
		return kgo.Record{Value: fmt.Appendf(nil, `{"id":%q,"account":1,"amount":%s}`, id, amount)}
	}
	send(pay("a", "12.50"), pay("b", "9007199254740992"))
	send(pay("a", "12.5"), pay("b", "9007199254740993"))
	expectCommand(t, "find --topic payments --id a", 0, "repeat of 0/0: json:amount has an equal number in another form", "--close-stored", "!--letter", "!--conflicts")
	expectCommand(t, "restore --topic payments --conflicts", 0, "put back into payments: 1\n", "only the proxy counts as a conflict: 1\n")
	produceForAudit(t, auditProducer(t, broker), "payments", pay("a", "1.25e1"))
	expectCommand(t, "check kafka", 0, "Ready.", "1 with an equal number in another form", "!would skip")
}

func TestRestoreAfterTheOriginalsHaveExpired(t *testing.T) {
	broker, send := ruledPayments(t, paymentsRule)
	const day, putBack = 24 * time.Hour / time.Second, "restore --topic payments "
	send(sentPayment("a", "1", 5, -9*day), sentPayment("b", "2", 5, -8*day), sentPayment("c", "3", 5, -8*day), sentPayment("d", "4", 5, 0))
	send(sentPayment("a", "9", 6, -9*day), sentPayment("b", "2", 5, -8*day), sentPayment("c", "3", 5, -8*day))
	expectCommand(t, putBack+"--by json:account --dry-run", 0, "into payments: 1\n") // it is old, but has its original
	deleteUpTo(t, broker, 4)
	expectCommand(t, "check kafka", 0, "open conflicts of payments: 1")
	expectCommand(t, "find --topic payments --id a", 0, "too old to compare", "--letter 0/0\n", "Kafka has deleted 4 earlier ones", "!--conflicts")
	expectCommand(t, putBack+"--conflicts", 1, "missing: 1 dead letters", "into payments: 0\n", "may be gone: 3\n")
	expectCommand(t, putBack+"--conflicts --id a", 1, "into payments: 0\n")
	expectCommand(t, putBack+"--conflicts --since 200h", 0, "into payments: 0\n", "may be gone: 2\n", "!missing")
	expectCommand(t, putBack+"--by json:id", 1, "3 dead letters stay out", "into payments: 0\n")
	expectCommand(t, putBack+"--by json:id --since 30d", 1, "into payments: 0\n")
	expectCommand(t, putBack+"--by json:id --id a", 0, "into payments: 1\n")

	send(sentPayment("d", "4", 5, 1)) // the purged topic is loaded again
	expectCommand(t, putBack+"--by json:id --since 1d", 0, "into payments: 1\n")
	t.Setenv("IDEMPOTENCY_KEYS", "")
	expectCommand(t, putBack+"--by json:id --dead-letter left-out", 1, "2 dead letters stay out", "into payments: 0\n")
}

func TestFindCountsACopyBehindSinceWhateverItsTimestamp(t *testing.T) {
	l := newLongTopic(t)
	l.store(sentPayment("a", "1", 5, 0), sentPayment("late", "1", 5, 3*lastWeek))
	l.run(findPayments+"--id late --since 2h", 0, "late: 1 stored", "stored at 0/2001", "!search without --since")

	// The conflict makes it read the last old payments, too. They lie before --since.
	l.skip(letterOf(sentPayment("a", "1", 99, 1), oldPayments, true))
	l.run(findPayments+"--id a --id late --id old0-1999 --since 2h", 1, "late: 1 stored", "old0-1999: not found", "search without --since")
}
