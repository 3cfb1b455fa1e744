package find_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/oncegate/oncegate/cmd/oncegate/internal/clitest"
	"github.com/oncegate/oncegate/cmd/oncegate/internal/find"
)

func TestFindOnePaymentAndPutItBack(t *testing.T) {
	t.Parallel()
	broker, send := clitest.RuledPayments(t, clitest.PaymentsRule)
	send(clitest.Payment("a", "1", 5, 0), clitest.Payment("b", "2", 5, 0), clitest.Payment("c", "3", 5, 0), clitest.Payment("d", "4", 5, 0))
	send(clitest.Payment("b", "2", 5, 1), clitest.Payment("a", "1", 6, 2), clitest.Payment("b", "2", 6, 1800), clitest.Payment("b", "2", 6, 1801), clitest.Payment("c", "9", 5, 3000))

	const search = "find --topic payments "
	clitest.Expect(t, search+"--id b", 0, "b: 1 stored, 3 skipped, 1 missing", "stored at 0/1", "repeat of 0/1",
		"conflict: differs from 0/1 in json:amount; not in the topic", "equals an earlier dead letter",
		"  oncegate restore --topic payments --letter 0/2\n", "read payments: 4 messages, back to 2", "read left-out: 5 messages")
	clitest.Expect(t, search+"--id ' d ' --id e", 1, "d: 1 stored, 0 skipped", "e: not found", "!restore")
	clitest.Expect(t, search+"--id b --id d --since 40m", 1, "b: 1 stored, 2 skipped, 1 missing", "--letter 0/2\n", "d: not found")
	clitest.Expect(t, search+"--id a --since 40m", 1, "a: not found")
	clitest.Expect(t, search+"--id 9 --by json:account", 0, "it was skipped by its json:id", "!--conflicts")
	clitest.Expect(t, search+"--id a --by json:di", 2, "none of the 4 messages of payments has json:di")
	clitest.Expect(t, search+"--id a --dead-letter none", 2, "stored at 0/0", "the dead letters were not read")
	clitest.Expect(t, search+"--id a --by content", 2, "the whole message")
	clitest.Expect(t, search+"--id a b", 2, "its own --id")
	clitest.Expect(t, search, 2, "--id is missing")
	clitest.Expect(t, "find --topic other --id a", 2, "there is no rule for other")
	clitest.Expect(t, "restore --topic payments --conflicts --id ''", 2, "it names no id")
	clitest.Expect(t, "restore --topic payments --conflicts --id e", 1, "No dead letter has the id e", "into payments: 0\n")
	clitest.Expect(t, "restore --topic payments --all --id b --dry-run", 0, "into payments: 3\n")
	clitest.Expect(t, "check kafka", 0, "Messages may be missing", "open conflicts of payments: 3", "!Ready")

	command := clitest.FindStory(t, "--id b --since 40m").Restore
	if !strings.Contains(command, "--conflicts --since 2") {
		t.Errorf("%s would put back letters that were not shown", command)
	}
	clitest.Expect(t, command, 0, "put back into payments: 1\n")
	clitest.Expect(t, command, 0, "put back into payments: 0\n")
	clitest.Expect(t, search+"--id b", 0, "b: 2 stored, 3 skipped\n", "it is in the topic now, as 0/4", "!restore")
	clitest.Expect(t, "check kafka", 0, "open conflicts of payments: 2", "1 put back")
	clitest.Expect(t, "restore --topic payments --conflicts --since 20m", 0, "put back into payments: 1\n")
	clitest.Expect(t, "restore --topic payments --conflicts --id a --id c", 0, "put back into payments: 1\n")
	clitest.Expect(t, "check kafka", 0, "Ready.", "3 put back", "!conflict", "!other content")

	// Another message with a known id, which has no dead letter, still speaks against the rule.
	clitest.Produce(t, clitest.Producer(t, broker), "payments", clitest.Payment("b", "7", 7, 3100))
	clitest.Expect(t, "check kafka", 1, "Not ready", "would skip 1 of")
}

// Whatever an id holds, the printed command puts back its conflict, and no other.
func TestFindOddIDsOfSeveralParts(t *testing.T) {
	t.Parallel()
	_, send := clitest.RuledPayments(t, "payments json:n+header:id enforce compare=json:amount dead-letter=left-out")
	typedAs := map[string]string{
		"it's $(echo x) `a` *": `it\'s' $(echo x) ` + "`a` *'", "a+b": "a+b", `"quoted"`: "quoted", "end ": "end", "ä\u202e": "base64:w6TigK4=",
		"\x1b[2J": "base64:G1sySg==", strings.Repeat("\xab", 16): "abababab-abab-abab-abab-abababababab",
	}
	for amount := range 2 {
		for id := range typedAs {
			send(kgo.Record{Key: []byte(id), Value: fmt.Appendf(nil, `{"n":7,"amount":%d}`, amount), Headers: []kgo.RecordHeader{{Key: "id", Value: []byte(id)}}})
		}
	}
	clitest.Expect(t, "find --topic payments --id 7", 2, "an id has 2 parts", "json:n, header:id")
	clitest.Expect(t, "restore --topic payments --conflicts --id 7+end", 1, "No dead letter")
	for _, typed := range typedAs {
		clitest.Expect(t, "find --topic payments --id 7+"+typed, 0, "1 missing", "!\x1b", "!\u202e")
		clitest.Expect(t, clitest.FindStory(t, "--id 7+"+typed).Restore, 0, "put back into payments: 1\n")
	}
}

func TestFindDoubtsAConflictWithoutCompare(t *testing.T) {
	t.Parallel()
	_, send := clitest.RuledPayments(t, "payments json:id enforce dead-letter=left-out")
	first := clitest.Payment("a", "1", 5, 0)
	send(first)
	send(first, clitest.Payment("a", "1", 5, 1))
	clitest.Expect(t, "find --topic payments --id a", 0, "repeat of 0/0", "differs from 0/0 in json:sent;", "--letter 0/1 --dismiss", "A repeat with a new time looks the same")
	clitest.Expect(t, "restore --topic payments --conflicts", 2, "1 differs in json:sent", "give the rule ignore=json:sent.")
	clitest.Expect(t, "restore --topic payments --conflicts --id a", 2, "1 conflicts differ from their originals only in times")
}

func TestFindListsAConflictBehindAFloodOfRepeats(t *testing.T) {
	t.Parallel()
	_, send := clitest.RuledPayments(t, clitest.PaymentsRule)
	send(clitest.Payment("a", "1", 5, 0))
	send(slices.Repeat([]kgo.Record{clitest.Payment("a", "1", 5, 1)}, 1100)...)
	send(clitest.Payment("a", "1", 6, 2))
	if s := clitest.FindStory(t, "--id a"); s.Skipped != 1101 || s.Unlisted != 100 || s.Letters[1000].Kind != find.Conflict {
		t.Errorf("%d skipped, %d not listed", s.Skipped, s.Unlisted)
	}
}

func TestWritesAndToolsCompareNumbersByValue(t *testing.T) {
	t.Parallel()
	broker, send := clitest.RuledPayments(t, clitest.PaymentsRule)
	pay := func(id, amount string) kgo.Record {
		return kgo.Record{Value: fmt.Appendf(nil, `{"id":%q,"account":1,"amount":%s}`, id, amount)}
	}
	send(pay("a", "12.50"), pay("b", "9007199254740992"))
	send(pay("a", "12.5"), pay("b", "9007199254740993"))
	clitest.Expect(t, "find --topic payments --id a", 0, "repeat of 0/0\n", "!--close-stored", "!--letter", "!--conflicts")
	clitest.Expect(t, "restore --topic payments --conflicts", 0, "put back into payments: 1\n", "equal a message with their id: 1\n")
	clitest.Produce(t, clitest.Producer(t, broker), "payments", pay("a", "1.25e1"))
	clitest.Expect(t, "check kafka", 0, "Ready.", "1 are equal to it", "!would skip")
}

func TestRestoreAfterTheOriginalsHaveExpired(t *testing.T) {
	t.Parallel()
	broker, send := clitest.RuledPayments(t, clitest.PaymentsRule)
	const day, putBack = 24 * time.Hour / time.Second, "restore --topic payments "
	send(clitest.Payment("a", "1", 5, -9*day), clitest.Payment("b", "2", 5, -8*day), clitest.Payment("c", "3", 5, -8*day), clitest.Payment("d", "4", 5, 0))
	send(clitest.Payment("a", "9", 6, -9*day), clitest.Payment("b", "2", 5, -8*day), clitest.Payment("c", "3", 5, -8*day))
	clitest.Expect(t, putBack+"--by json:account --dry-run", 0, "into payments: 1\n") // it is old, but has its original
	clitest.DeleteUpTo(t, broker, 4)
	clitest.Expect(t, "check kafka", 0, "open conflicts of payments: 1")
	clitest.Expect(t, "find --topic payments --id a", 0, "too old to compare", "--letter 0/0\n", "Kafka has deleted 4 earlier ones", "!--conflicts")
	clitest.Expect(t, putBack+"--conflicts", 1, "missing: 1 dead letters", "into payments: 0\n", "may be gone: 3\n")
	clitest.Expect(t, putBack+"--conflicts --id a", 1, "into payments: 0\n")
	clitest.Expect(t, putBack+"--conflicts --since 200h", 0, "into payments: 0\n", "may be gone: 2\n", "!missing")
	clitest.Expect(t, putBack+"--by json:id", 1, "3 dead letters stay out", "into payments: 0\n")
	clitest.Expect(t, putBack+"--by json:id --since 30d", 1, "into payments: 0\n")
	clitest.Expect(t, putBack+"--by json:id --id a", 0, "into payments: 1\n")

	send(clitest.Payment("d", "4", 5, 1)) // the purged topic is loaded again
	clitest.Expect(t, putBack+"--by json:id --since 1d", 0, "into payments: 1\n")
	clitest.Set(t, "IDEMPOTENCY_KEYS=")
	clitest.Expect(t, putBack+"--by json:id --dead-letter left-out", 1, "2 dead letters stay out", "into payments: 0\n")
}

func TestFindCountsACopyBehindSinceWhateverItsTimestamp(t *testing.T) {
	t.Parallel()
	l := clitest.NewLongTopic(t)
	l.Store(clitest.Payment("a", "1", 5, 0), clitest.Payment("late", "1", 5, 3*clitest.LastWeek))
	l.Expect(clitest.FindPayments+"--id late --since 2h", 0, "late: 1 stored", "stored at 0/2001", "!search without --since")

	// The conflict makes it read the last old payments, too. They lie before --since.
	l.SendLetters(clitest.LetterOf(clitest.Payment("a", "1", 99, 1), clitest.OldPayments, true))
	l.Expect(clitest.FindPayments+"--id a --id late --id old0-1999 --since 2h", 1, "late: 1 stored", "old0-1999: not found", "search without --since")
}
