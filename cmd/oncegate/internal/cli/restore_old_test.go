package cli

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/oncegate/oncegate/test/kit/audited"
)

const (
	restorePayments = "restore --topic payments "
	lastWeek        = -8 * 24 * time.Hour / time.Second // for sentPayment
)

func TestRestoreAfterItsOwnCopyHasExpired(t *testing.T) {
	broker := auditBroker(t, "left-out")
	audited.CreateTopic(t, auditProducer(t, broker), "payments", 2, nil)
	gate := auditProducer(t, gateBefore(t, broker, "IDEMPOTENCY_KEYS="+paymentsRule), kgo.RecordPartitioner(kgo.ManualPartitioner()))
	checkWith(t, "UPSTREAM_BROKERS="+broker, "IDEMPOTENCY_KEYS="+paymentsRule)
	original := sentPayment("a", "1", 5, lastWeek)
	original.Partition = 1
	produceForAudit(t, gate, "payments", original)
	produceForAudit(t, gate, "payments", sentPayment("x", "3", 5, lastWeek), sentPayment("y", "3", 5, lastWeek), sentPayment("a", "2", 6, lastWeek+1))
	deleteUpTo(t, broker, 1) // the partition still reaches back to the letter
	expectCommand(t, listConflicts, 0, "into payments: 1\n")
	direct := auditProducer(t, broker, kgo.RecordPartitioner(kgo.ManualPartitioner()))
	produceForAudit(t, direct, "payments", sentPayment("a", "2", 6, lastWeek+1)) // as by a run that has recorded nothing
	deleteUpTo(t, broker, 3)
	expectCommand(t, "find --topic payments --id a", 0, "too old to tell", "!missing", "!--conflicts")
	expectCommand(t, restorePayments+"--by json:account", 1, "into payments: 0\n")
	expectCommand(t, restorePayments+"--conflicts", 1, "into payments: 0\n", "too old to tell")
	expectCommand(t, listConflicts, 1, "consumer's records", "--letter 0/0 --dismiss", "!No later")
}

func TestRestoreByIDPrefersTheConflict(t *testing.T) {
	broker, send := ruledPayments(t, paymentsRule)
	send(sentPayment("a", "1", 5, lastWeek))
	send(sentPayment("a", "1", 5, lastWeek+1), sentPayment("a", "2", 99, lastWeek+2))
	deleteUpTo(t, broker, 1)
	expectCommand(t, restorePayments+"--by json:id --dry-run", 1, "too old: json:id a, dead letter 0/0", "a repeat", "too old: json:id a, dead letter 0/1", "a conflict")
	expectCommand(t, restorePayments+"--by json:id --id a", 0, "into payments: 1\n", "!warning")
	expectCommand(t, restorePayments+"--by json:id --id a", 0, "into payments: 0\n")
	expectCommand(t, "find --topic payments --id a", 0, "stored at 0/1", "json:amount 99", "dead letter 0/0", "it is in the topic now, as 0/1", "!repeat of")
}

func TestRestoreSeesAConflictThatWasSentAgain(t *testing.T) {
	_, send := ruledPayments(t, paymentsRule)
	again := func(r kgo.Record, value string) kgo.Record {
		r.Headers = []kgo.RecordHeader{{Key: "oncegate-again", Value: []byte(value)}}
		return r
	}
	send(sentPayment("a", "1", 5, 0))
	send(sentPayment("a", "2", 6, 1), again(sentPayment("a", "2", 6, 2), "1"))
	expectCommand(t, "find --topic payments --id a", 0, "it is in the topic now, as 0/1", "!missing")
	expectCommand(t, "check kafka", 0, "!not in payments")
	expectCommand(t, restorePayments+"--by json:account --dry-run", 0, "into payments: 0\n")
	send(again(sentPayment("a", "3", 7, 3), "1"))
	expectCommand(t, restorePayments+"--conflicts --dry-run", 0, "stored at 0/1", "into payments: 1\n")
	send(again(sentPayment("a", "3", 7, 4), "2"))
	expectCommand(t, restorePayments+"--conflicts", 0, "into payments: 0\n")
}

// Such letters name no offset, and the log begins with their original.
func TestRestoreLettersFromTheBatchOfTheirOriginal(t *testing.T) {
	for _, how := range []string{"--by json:account", "--conflicts"} {
		broker := auditBroker(t, "payments", "left-out")
		gate := auditProducer(t, gateBefore(t, broker, "IDEMPOTENCY_KEYS="+paymentsRule), kgo.ProducerLinger(100*time.Millisecond))
		checkWith(t, "UPSTREAM_BROKERS="+broker, "IDEMPOTENCY_KEYS="+paymentsRule)
		produceForAudit(t, auditProducer(t, broker), "payments", sentPayment("x", "0", 5, lastWeek))
		produceForAudit(t, gate, "payments", sentPayment("a", "1", 5, lastWeek), sentPayment("a", "2", 6, lastWeek+1), sentPayment("a", "1", 5, lastWeek+7200))
		deleteUpTo(t, broker, 1)
		expectCommand(t, restorePayments+how, 0, "into payments: 1\n")

		// What was put back must not pass for the original of the true repeat.
		deleteUpTo(t, broker, 2)
		expectCommand(t, restorePayments+how, 1, "into payments: 0\n")
		expectCommand(t, restorePayments+how+" --since 8d", 1, "into payments: 0\n", "--since: 1\n")
	}
}

func TestRestoreAfterALetterHasExpired(t *testing.T) {
	broker, send := ruledPayments(t, paymentsRule)
	send(sentPayment("a", "1", 5, 0))
	send(sentPayment("a", "1", 5, 1), sentPayment("a", "1", 5, 3000))
	var before kadm.Offsets
	before.AddOffset("left-out", 0, 1, -1)
	if _, err := kadm.NewClient(auditProducer(t, broker)).DeleteRecords(t.Context(), before); err != nil {
		t.Fatal(err)
	}
	expectCommand(t, restorePayments+"--conflicts --since 20m", 0, "1 messages of left-out were deleted by Kafka", "!missing")
}

func TestFindCallsNoMarkedLetterARepeat(t *testing.T) {
	_, send := ruledPayments(t, paymentsRule)
	send(sentPayment("a", "2", 50, 0), sentPayment("b", "1", 10, 1), sentPayment("c", "2", 10, 1))
	send(sentPayment("b", "2", 50, 2), sentPayment("c", "2", 50, 3))
	expectCommand(t, "find --topic payments --by json:account --id 2", 0, "may be another message", "may be another message", "!repeat of", "!in the topic now")
	t.Setenv("IDEMPOTENCY_KEYS", "payments json:id enforce compare=json:amuont dead-letter=left-out")
	expectCommand(t, "find --topic payments --id b", 0, "took it for a conflict", "has json:amuont", "!repeat of")
}

func TestFindABinaryUUIDInUpperCase(t *testing.T) {
	_, send := ruledPayments(t, "payments header:id enforce dead-letter=left-out")
	send(kgo.Record{Headers: []kgo.RecordHeader{{Key: "id", Value: []byte(strings.Repeat("\xab", 16))}}})
	expectCommand(t, "find --topic payments --id ABABABAB-ABAB-ABAB-ABAB-ABABABABABAB", 0, "1 stored")
}

func TestCheckConflictsInALargeTopic(t *testing.T) {
	broker := auditBroker(t, "payments", "left-out")
	direct := auditProducer(t, broker)
	gate := auditProducer(t, gateBefore(t, broker, "IDEMPOTENCY_KEYS="+paymentsRule))
	checkWith(t, "UPSTREAM_BROKERS="+broker, "IDEMPOTENCY_KEYS="+paymentsRule)
	produceForAudit(t, gate, "payments", sentPayment("first", "1", 5, 3*lastWeek))
	many := make([]kgo.Record, 100_001)
	for i := range many {
		many[i] = sentPayment(fmt.Sprint(i), "1", 5, 3*lastWeek)
	}
	produceForAudit(t, direct, "payments", many...)
	produceForAudit(t, gate, "payments", sentPayment("a", "1", 5, 2*lastWeek))
	produceForAudit(t, gate, "payments", sentPayment("a", "1", 6, lastWeek))
	// This does what LogAppendTime would: the letter is recent, while its message is old.
	letter := auditProducer(t, broker, kgo.ConsumeTopics("left-out")).PollFetches(t.Context()).Records()[0]
	produceForAudit(t, direct, "left-out", kgo.Record{Key: letter.Key, Value: letter.Value, Headers: letter.Headers, Timestamp: time.Now()})
	expectCommand(t, "check kafka", 0, "open conflicts of payments: 1")
	expectCommand(t, restorePayments+"--conflicts --id a", 0, "into payments: 1\n")
	produceForAudit(t, gate, "payments", sentPayment("first", "1", 5, 0))
	expectCommand(t, "check kafka", 0, "were not compared with payments", "!may be missing")
}
