package cli

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

const noTwin = "No later message"

func TestEvidenceGivesNoFalseAllClear(t *testing.T) {
	conflict := letterOf(sentPayment("a", "1", 99, 200), 0, true)
	for name, c := range map[string]struct {
		stored, letters []kgo.Record
		compare, says   string
	}{
		"the control":            {stored: []kgo.Record{sentPayment("x", "1", 99, 100)}, says: noTwin},
		"a clock that is behind": {stored: []kgo.Record{sentPayment("x", "1", 99, 197)}, says: "clock is behind:\n    id x"},
		"the id is compared":     {stored: []kgo.Record{sentPayment("x", "1", 99, 201)}, compare: "content", says: "covers the id"},
		"a second conflict":      {letters: []kgo.Record{letterOf(sentPayment("b", "1", 99, 201), 1, true)}, says: "may be stored:\n    id b"},
		"a log that went back":   {letters: []kgo.Record{letterOf(sentPayment("x", "1", 99, 201), 2, false)}, says: "may be gone"},
	} {
		t.Run(name, func(t *testing.T) {
			_, _, direct := withoutGate(t, 1)
			if c.compare != "" {
				t.Setenv("IDEMPOTENCY_KEYS", "payments json:id enforce dead-letter=left-out compare="+c.compare)
			}
			produceForAudit(t, direct, "payments", append([]kgo.Record{sentPayment("a", "1", 5, 0), sentPayment("b", "1", 5, 0)}, c.stored...)...)
			produceForAudit(t, direct, "left-out", append([]kgo.Record{conflict}, c.letters...)...)
			texts := []string{c.says}
			if c.says != noTwin {
				texts = append(texts, "!"+noTwin)
			}
			expectCommand(t, listConflicts+" --id a", 0, texts...)
			expectCommand(t, findPayments+"--id a", 0, texts...)
		})
	}
}

func TestEachConflictWithOnePriceHasItsOwnLaterMessages(t *testing.T) {
	_, _, direct := withoutGate(t, 1)
	produceForAudit(t, direct, "payments", sentPayment("a", "1", 5, 0), sentPayment("b", "1", 5, 0), sentPayment("x", "1", 99, 200), sentPayment("y", "1", 99, 400))
	produceForAudit(t, direct, "left-out", letterOf(sentPayment("a", "1", 99, 100), 0, true), letterOf(sentPayment("b", "1", 99, 300), 1, true))
	expectCommand(t, listConflicts, 0, "parts: 2\n    id x", "id y", "--letter 0/0", "parts: 1\n    id y", "--letter 0/1")
}

// The status page can't know when the replay began, so its --since reaches further back.
func TestTheRepairOfALogPutsBackOnlyWhatWasLost(t *testing.T) {
	_, broker, direct := withoutGate(t, 1)
	produceForAudit(t, direct, "payments", sentPayment("expired", "1", 5, 0), sentPayment("kept", "1", 5, 1))
	deleteUpTo(t, broker, 1)
	produceForAudit(t, direct, "left-out",
		letterOf(sentPayment("expired", "1", 5, 2), 0, false),
		letterOf(sentPayment("lost", "1", 99, 3), 2, true),
		letterOf(sentPayment("lost", "1", 5, 4), 2, false))
	since := time.Now().Add(-23 * time.Hour).UTC().Format(time.RFC3339)
	expectCommand(t, restorePayments+"--by json:id --since "+since, 1, "into payments: 1\n", "open conflicts of payments: 1\n")
	expectCommand(t, listConflicts, 0, "stored at 0/2", "json:amount 5", "dead letter 0/1", "json:amount 99")
}

// A message keeps its old timestamp, so retention may delete it before a consumer has read it.
func TestAConflictWhoseCopyHasExpiredCanBeReopened(t *testing.T) {
	broker, send := ruledPayments(t, paymentsRule)
	send(sentPayment("a", "1", 5, lastWeek))
	send(sentPayment("a", "1", 6, lastWeek+1))
	expectCommand(t, restoreLetter+"0/0", 0, "into payments: 1\n")
	deleteUpTo(t, broker, 2)
	expectCommand(t, restoreLetter+"0/0", 0, "was stored before", "--reopen", "into payments: 0\n")
	expectCommand(t, restoreLetter+"0/0-9 --reopen", 0, "open conflicts of payments: 0\n")
	expectCommand(t, restoreLetter+"0/0 --reopen", 0, "open conflicts of payments: 1\n")
	expectCommand(t, restoreLetter+"0/0", 0, "into payments: 1\n", "open conflicts of payments: 0\n")
}

func TestAConflictOfADeletedTopicCanBeDismissed(t *testing.T) {
	_, _, direct := withoutGate(t, 1)
	produceForAudit(t, direct, "left-out", letterOf(sentPayment("a", "1", 99, 0), 0, true))
	if _, err := kadm.NewClient(direct).DeleteTopic(t.Context(), "payments"); err != nil {
		t.Fatal(err)
	}
	expectCommand(t, listConflicts, 1, "doesn't exist", "--letter 0/0 --dismiss", "!"+noTwin)
	expectCommand(t, restoreLetter+"0/0", 2, "doesn't exist")
	expectCommand(t, restoreLetter+"0/0 --dismiss", 0, "open conflicts of payments: 0\n")
	expectCommand(t, listConflicts, 2, "doesn't exist")
}
