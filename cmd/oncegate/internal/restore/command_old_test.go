package restore_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/oncegate/oncegate/cmd/oncegate/internal/clitest"
	"github.com/oncegate/oncegate/test/kit/audited"
)

func TestRestoreAfterItsOwnCopyHasExpired(t *testing.T) {
	t.Parallel()
	broker := clitest.Broker(t, "left-out")
	audited.CreateTopic(t, clitest.Producer(t, broker), "payments", 2, nil)
	gate := clitest.Producer(t, clitest.GateBefore(t, broker, "IDEMPOTENCY_KEYS="+clitest.PaymentsRule), kgo.RecordPartitioner(kgo.ManualPartitioner()))
	clitest.SetWithPorts(t, "UPSTREAM_BROKERS="+broker, "IDEMPOTENCY_KEYS="+clitest.PaymentsRule)
	original := clitest.Payment("a", "1", 5, clitest.LastWeek)
	original.Partition = 1
	clitest.Produce(t, gate, "payments", original)
	clitest.Produce(t, gate, "payments", clitest.Payment("x", "3", 5, clitest.LastWeek), clitest.Payment("y", "3", 5, clitest.LastWeek), clitest.Payment("a", "2", 6, clitest.LastWeek+1))
	clitest.DeleteUpTo(t, broker, 1) // the partition still reaches back to the letter
	clitest.Expect(t, clitest.ListConflicts, 0, "into payments: 1\n")
	direct := clitest.Producer(t, broker, kgo.RecordPartitioner(kgo.ManualPartitioner()))
	clitest.Produce(t, direct, "payments", clitest.Payment("a", "2", 6, clitest.LastWeek+1)) // as by a run that has recorded nothing
	clitest.DeleteUpTo(t, broker, 3)
	clitest.Expect(t, "find --topic payments --id a", 0, "too old to tell", "!missing", "!--conflicts")
	clitest.Expect(t, clitest.RestorePayments+"--by json:account", 1, "into payments: 0\n")
	clitest.Expect(t, clitest.RestorePayments+"--conflicts", 1, "into payments: 0\n", "too old to tell")
	clitest.Expect(t, clitest.ListConflicts, 1, "consumer's records", "--letter 0/0 --dismiss", "!No later")
}

func TestRestoreByIDPrefersTheConflict(t *testing.T) {
	t.Parallel()
	broker, send := clitest.RuledPayments(t, clitest.PaymentsRule)
	send(clitest.Payment("a", "1", 5, clitest.LastWeek))
	send(clitest.Payment("a", "1", 5, clitest.LastWeek+1), clitest.Payment("a", "2", 99, clitest.LastWeek+2))
	clitest.DeleteUpTo(t, broker, 1)
	clitest.Expect(t, clitest.RestorePayments+"--by json:id --dry-run", 1, "too old: json:id a, dead letter 0/0", "a repeat", "too old: json:id a, dead letter 0/1", "a conflict")
	clitest.Expect(t, clitest.RestorePayments+"--by json:id --id a", 0, "into payments: 1\n", "!warning")
	clitest.Expect(t, clitest.RestorePayments+"--by json:id --id a", 0, "into payments: 0\n")
	clitest.Expect(t, "find --topic payments --id a", 0, "stored at 0/1", "json:amount 99", "dead letter 0/0", "it is in the topic now, as 0/1", "!repeat of")
}

func TestRestoreSeesAConflictThatWasSentAgain(t *testing.T) {
	t.Parallel()
	_, send := clitest.RuledPayments(t, clitest.PaymentsRule)
	again := func(r kgo.Record, value string) kgo.Record {
		r.Headers = []kgo.RecordHeader{{Key: "oncegate-again", Value: []byte(value)}}
		return r
	}
	send(clitest.Payment("a", "1", 5, 0))
	send(clitest.Payment("a", "2", 6, 1), again(clitest.Payment("a", "2", 6, 2), "1"))
	clitest.Expect(t, "find --topic payments --id a", 0, "it is in the topic now, as 0/1", "!missing")
	clitest.Expect(t, "check kafka", 0, "!not in payments")
	clitest.Expect(t, clitest.RestorePayments+"--by json:account --dry-run", 0, "into payments: 0\n")
	send(again(clitest.Payment("a", "3", 7, 3), "1"))
	clitest.Expect(t, clitest.RestorePayments+"--conflicts --dry-run", 0, "stored at 0/1", "into payments: 1\n")
	send(again(clitest.Payment("a", "3", 7, 4), "2"))
	clitest.Expect(t, clitest.RestorePayments+"--conflicts", 0, "into payments: 0\n")
}

// Such letters name no offset, and the log begins with their original.
func TestRestoreLettersFromTheBatchOfTheirOriginal(t *testing.T) {
	t.Parallel()
	for _, how := range []string{"--by json:account", "--conflicts"} {
		broker := clitest.Broker(t, "payments", "left-out")
		gate := clitest.Producer(t, clitest.GateBefore(t, broker, "IDEMPOTENCY_KEYS="+clitest.PaymentsRule), kgo.ProducerLinger(100*time.Millisecond))
		clitest.SetWithPorts(t, "UPSTREAM_BROKERS="+broker, "IDEMPOTENCY_KEYS="+clitest.PaymentsRule)
		clitest.Produce(t, clitest.Producer(t, broker), "payments", clitest.Payment("x", "0", 5, clitest.LastWeek))
		clitest.Produce(t, gate, "payments", clitest.Payment("a", "1", 5, clitest.LastWeek), clitest.Payment("a", "2", 6, clitest.LastWeek+1), clitest.Payment("a", "1", 5, clitest.LastWeek+7200))
		clitest.DeleteUpTo(t, broker, 1)
		clitest.Expect(t, clitest.RestorePayments+how, 0, "into payments: 1\n")

		// What was put back must not pass for the original of the true repeat.
		clitest.DeleteUpTo(t, broker, 2)
		clitest.Expect(t, clitest.RestorePayments+how, 1, "into payments: 0\n")
		clitest.Expect(t, clitest.RestorePayments+how+" --since 8d", 1, "into payments: 0\n", "--since: 1\n")
	}
}

func TestRestoreAfterALetterHasExpired(t *testing.T) {
	t.Parallel()
	broker, send := clitest.RuledPayments(t, clitest.PaymentsRule)
	send(clitest.Payment("a", "1", 5, 0))
	send(clitest.Payment("a", "1", 5, 1), clitest.Payment("a", "1", 5, 3000))
	var before kadm.Offsets
	before.AddOffset("left-out", 0, 1, -1)
	if _, err := kadm.NewClient(clitest.Producer(t, broker)).DeleteRecords(t.Context(), before); err != nil {
		t.Fatal(err)
	}
	clitest.Expect(t, clitest.RestorePayments+"--conflicts --since 20m", 0, "1 messages of left-out were deleted by Kafka", "!missing")
}

func TestFindCallsNoFlaggedLetterARepeat(t *testing.T) {
	t.Parallel()
	_, send := clitest.RuledPayments(t, clitest.PaymentsRule)
	send(clitest.Payment("a", "2", 50, 0), clitest.Payment("b", "1", 10, 1), clitest.Payment("c", "2", 10, 1))
	send(clitest.Payment("b", "2", 50, 2), clitest.Payment("c", "2", 50, 3))
	clitest.Expect(t, "find --topic payments --by json:account --id 2", 0, "may be another message", "may be another message", "!repeat of", "!in the topic now")
	clitest.Set(t, "IDEMPOTENCY_KEYS=payments json:id enforce compare=json:amuont dead-letter=left-out")
	clitest.Expect(t, "find --topic payments --id b", 0, "took it for a conflict", "has json:amuont", "!repeat of")
}

func TestFindABinaryUUIDInUpperCase(t *testing.T) {
	t.Parallel()
	_, send := clitest.RuledPayments(t, "payments header:id enforce dead-letter=left-out")
	send(kgo.Record{Headers: []kgo.RecordHeader{{Key: "id", Value: []byte(strings.Repeat("\xab", 16))}}})
	clitest.Expect(t, "find --topic payments --id ABABABAB-ABAB-ABAB-ABAB-ABABABABABAB", 0, "1 stored")
}

func TestCheckConflictsInALargeTopic(t *testing.T) {
	t.Parallel()
	broker := clitest.Broker(t, "payments", "left-out")
	direct := clitest.Producer(t, broker)
	gate := clitest.Producer(t, clitest.GateBefore(t, broker, "IDEMPOTENCY_KEYS="+clitest.PaymentsRule))
	clitest.SetWithPorts(t, "UPSTREAM_BROKERS="+broker, "IDEMPOTENCY_KEYS="+clitest.PaymentsRule)
	clitest.Produce(t, gate, "payments", clitest.Payment("first", "1", 5, 3*clitest.LastWeek))
	many := make([]kgo.Record, 100_001)
	for i := range many {
		many[i] = clitest.Payment(fmt.Sprint(i), "1", 5, 3*clitest.LastWeek)
	}
	clitest.Produce(t, direct, "payments", many...)
	clitest.Produce(t, gate, "payments", clitest.Payment("a", "1", 5, 2*clitest.LastWeek))
	clitest.Produce(t, gate, "payments", clitest.Payment("a", "1", 6, clitest.LastWeek))
	// This does what LogAppendTime would: the letter is recent, while its message is old.
	letter := clitest.Producer(t, broker, kgo.ConsumeTopics("left-out")).PollFetches(t.Context()).Records()[0]
	clitest.Produce(t, direct, "left-out", kgo.Record{Key: letter.Key, Value: letter.Value, Headers: letter.Headers, Timestamp: time.Now()})
	clitest.Expect(t, "check kafka", 0, "open conflicts of payments: 1")
	clitest.Expect(t, clitest.RestorePayments+"--conflicts --id a", 0, "into payments: 1\n")
	clitest.Produce(t, gate, "payments", clitest.Payment("first", "1", 5, 0))
	clitest.Expect(t, "check kafka", 0, "were not compared with payments", "!may be missing")
}
