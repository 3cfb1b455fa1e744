package cli

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/test/kit/audited"
	"github.com/oncegate/oncegate/test/kit/fake"
)

const (
	restoreLetter = restorePayments + "--letter "
	listConflicts = restorePayments + "--conflicts --dry-run"
)

// expectOpen checks the alarm of check kafka.
func expectOpen(t *testing.T, count int) {
	t.Helper()
	expectCommand(t, "check kafka --strict --json", min(count, 1), `"ready": true`, fmt.Sprintf("\"open_conflicts\": %d\n", count))
}

func expectRecords(t *testing.T, broker, topic string, want int64) {
	t.Helper()
	if got := auditJSON(t, broker, topic).Records; got != want {
		t.Errorf("%s has %d records, want %d", topic, got, want)
	}
}

// letterOf returns the dead letter of a payment whose original is at 0/first.
func letterOf(r kgo.Record, first int, differs bool) kgo.Record {
	const added = "topic=payments,partition=0,timestamp=%d,rule=payments json:id,first-partition=0,first-offset=%d,differs=%t"
	for field := range strings.SplitSeq(fmt.Sprintf(added, r.Timestamp.UnixMilli(), first, differs), ",") {
		name, text, _ := strings.Cut(field, "=")
		r.Headers = append(r.Headers, kgo.RecordHeader{Key: "oncegate-left-out-" + name, Value: []byte(text)})
	}
	return r
}

// withoutGate starts a broker for tests that write their own dead letters.
func withoutGate(t *testing.T, letterPartitions int32) (k *kfake.Cluster, broker string, direct *kgo.Client) {
	k = fake.Start(t, kfake.SeedTopics(1, "payments"), kfake.SeedTopics(letterPartitions, "left-out"))
	broker = k.ListenAddrs()[0]
	checkWith(t, "UPSTREAM_BROKERS="+broker, "IDEMPOTENCY_KEYS="+paymentsRule)
	return k, broker, auditProducer(t, broker, kgo.RecordPartitioner(kgo.ManualPartitioner()))
}

func TestDecideTwoConflictsOfOneID(t *testing.T) {
	broker, send := ruledPayments(t, paymentsRule)
	send(sentPayment("a", "1", 5, 0))
	expectOpen(t, 0)
	send(sentPayment("a", "1", 99, 1), sentPayment("a", "1", 88, 2), sentPayment("a", "1", 88, 3), sentPayment("a", "1", 5, 4))
	expectOpen(t, 2)
	expectCommand(t, "check kafka", 0, "Messages may be missing", "open conflicts of payments: 2", listConflicts)
	expectCommand(t, listConflicts, 0, "--letter 0/0\n", "--letter 0/0 --dismiss\n", "--letter 0/1\n", "!--letter 0/2", "!--by")

	for args, says := range map[string]string{
		"0/1,0/3": "0/3 is a repeat", "0/3 --dismiss": "0/3 is a repeat", "0/1 --letter 0/9": "no dead letter of payments at 0/9", "4/0-9": "at 4/0-9",
		"1": "its partition and offset", "0/0 0/1": "commas", "0/1 --id a": "excludes", "0/1 --dismiss --reopen": "exclude each other",
	} {
		expectCommand(t, restoreLetter+args, 2, says)
	}
	expectCommand(t, restorePayments+"--conflicts --dismiss", 2, "need --letter")
	expectCommand(t, restoreLetter+"0/1 --brokers "+gateBefore(t, broker), 2, "names an Oncegate")
	expectCommand(t, restoreLetter+"0/0-9 --dry-run", 0, "would be put back into payments: 2\n", "no conflicts: 1\n")
	expectCommand(t, restoreLetter+"0/0 --dismiss --dry-run", 0, "would be dismissed")
	expectRecords(t, broker, "payments", 1)
	expectRecords(t, broker, "left-out", 4)

	expectCommand(t, restoreLetter+"0/1-3", 0, "json:amount 88", "into payments: 1\n", "open conflicts of payments: 1\n")
	expectCommand(t, restoreLetter+"0/2", 0, "in the topic already", "into payments: 0\n")
	expectCommand(t, restoreLetter+"0/2 --reopen", 0, "in the topic already")
	expectCommand(t, restoreLetter+"0/0 --dismiss", 0, "dismissed", "open conflicts of payments: 0\n")
	send(sentPayment("a", "1", 99, 5))
	expectOpen(t, 0)
	expectCommand(t, restoreLetter+"0/0", 1, "--reopen", "into payments: 0\n")
	expectCommand(t, restorePayments+"--conflicts", 0, "into payments: 0\n", "dismissed, or stored before: 2\n", "!other messages")
	expectCommand(t, restorePayments+"--by json:amount", 0, "into payments: 0\n")
	expectCommand(t, restorePayments+"--all --dry-run", 0, "into payments: 5\n")
	expectCommand(t, findPayments+"--id a", 0, "a: 2 stored, 5 skipped, 1 dismissed\n", "decision 0/4", "Z  stored", "decision 0/5", "Z  dismissed", "!oncegate restore")
	if s := findStory(t, "--id a"); s.Missing != 1 || s.Restore != "" || s.Letters[4].Decided != "dismissed" || len(s.Waiting) != 0 {
		t.Errorf("%+v", s)
	}
	t.Setenv("IDEMPOTENCY_KEYS", "")
	expectCommand(t, restorePayments+"--dead-letter left-out --by json:amount", 0, "into payments: 0\n")
	expectCommand(t, restoreLetter+"0/0", 2, "--letter needs the rule")
	t.Setenv("IDEMPOTENCY_KEYS", paymentsRule)

	expectCommand(t, restoreLetter+"0/0 --reopen", 0, "reopened")
	expectOpen(t, 1)
	expectCommand(t, restoreLetter+"0/0", 0, "into payments: 1\n")
	expectOpen(t, 0)
	expectRecords(t, broker, "payments", 3)
}

func TestDecisionsOutliveTheTopic(t *testing.T) {
	broker, send := ruledPayments(t, paymentsRule)
	send(sentPayment("a", "1", 5, lastWeek), sentPayment("b", "1", 5, lastWeek))
	send(sentPayment("a", "1", 6, lastWeek+1), sentPayment("b", "1", 7, lastWeek+1), sentPayment("b", "1", 5, lastWeek+1))
	expectCommand(t, restorePayments+"--conflicts --id a", 0, "into payments: 1\n")
	deleteUpTo(t, broker, 3)
	expectOpen(t, 1)
	expectCommand(t, listConflicts+" --id a", 0, "!--letter")
	expectCommand(t, findPayments+"--id a", 0, "1 stored before", "!may never")
	expectCommand(t, restorePayments+"--by json:id --id a", 0, "into payments: 0\n")
	expectCommand(t, restoreLetter+"0/0", 0, "was stored before", "into payments: 0\n")
	expectCommand(t, restoreLetter+"0/2", 2, "its mark says that it is a repeat")
	expectCommand(t, restoreLetter+"0/1", 0, "only its mark", "into payments: 1\n")
	expectOpen(t, 0)
}

// Kafka has lost the copy that was put back, but neither its original nor the decision.
func TestTheTopicOutranksADecision(t *testing.T) {
	_, broker, direct := withoutGate(t, 1)
	produceForAudit(t, direct, "payments", sentPayment("a", "1", 5, 0))
	produceForAudit(t, direct, "left-out", letterOf(sentPayment("a", "1", 6, 1), 0, true))
	expectCommand(t, restoreLetter+"0/0", 0, "into payments: 1\n")
	letters := auditProducer(t, broker, kgo.ConsumeTopics("left-out"))
	_, _, direct = withoutGate(t, 1)
	produceForAudit(t, direct, "payments", sentPayment("a", "1", 5, 0))
	for range 2 {
		audited.Produce(t, direct, letters.PollRecords(t.Context(), 1).Records()...)
	}
	expectCommand(t, "check kafka --strict", 1, "not in payments: 1")
	expectCommand(t, restoreLetter+"0/0", 0, "into payments: 1\n")
}

func TestDecideAConflictWithoutAMark(t *testing.T) {
	_, _, direct := withoutGate(t, 1)
	produceForAudit(t, direct, "payments", sentPayment("a", "1", 5, 0))
	produceForAudit(t, direct, "left-out", letterOf(sentPayment("a", "1", 6, 1), 0, false), letterOf(sentPayment("a", "1", 7, 1), 0, false))
	expectCommand(t, "check kafka --strict", 1, "not in payments: 2, at 0/0, 0/1")
	expectCommand(t, listConflicts, 0, "--letter 0/0\n", "--letter 0/1\n")
	expectCommand(t, restoreLetter+"0/0", 0, "into payments: 1\n")
	expectCommand(t, restoreLetter+"0/1 --dismiss", 0)
	expectOpen(t, 0)
}

func TestALateRetryOpensAConflictAgain(t *testing.T) {
	_, _, direct := withoutGate(t, 1)
	t.Setenv("IDEMPOTENCY_KEYS", paymentsRule+" window=1m")
	produceForAudit(t, direct, "payments", sentPayment("a", "1", 5, 0))
	produceForAudit(t, direct, "left-out", letterOf(sentPayment("a", "1", 6, 1), 0, true))
	expectCommand(t, restoreLetter+"0/0 --dismiss", 0)
	produceForAudit(t, direct, "left-out", letterOf(sentPayment("a", "1", 6, 4000), 0, true))
	expectCommand(t, findPayments+"--id a", 0, "2 skipped, 1 missing\n", "decided before: dismissed", "--letter 0/2\n")
	expectCommand(t, restoreLetter+"0/0-2 --dismiss", 0, "dead letter 0/2", "open conflicts of payments: 0\n")
}

func TestEvidenceThatAConflictWasPaidAgain(t *testing.T) {
	broker, send := ruledPayments(t, paymentsRule)
	send(sentPayment("earlier", "1", 88, 0), sentPayment("a", "1", 5, 1), sentPayment("b", "1", 5, 1))
	send(sentPayment("a", "1", 99, 2), sentPayment("b", "1", 88, 2))
	for n := range time.Duration(4) {
		send(sentPayment(fmt.Sprint("again-", int(n)), "1", 99, 3+n))
	}
	send(sentPayment("a", "1", 99, 3000))
	deleteUpTo(t, broker, 1) // it still reaches back to the conflicts
	for _, command := range []string{listConflicts, findPayments} {
		expectCommand(t, command+" --id a", 0, "equal compared parts: 4\n", "id again-0, time 2", "again-2", "--letter 0/0\n", "--dismiss\n", "!again-3", "!No later")
		expectCommand(t, command+" --id b", 0, "No later message", "--letter 0/1\n", "--dismiss\n", "!consumer's records")
		expectCommand(t, command+" --id a --since 20m", 0, "again-0", "!No later") // it shows only the retry
	}
	expectCommand(t, restoreLetter+"0/2 --dry-run", 0, "again-0", "would be put back")
	deleteUpTo(t, broker, 4)
	expectCommand(t, listConflicts+" --id b", 1, "no original", "consumer's records", "--letter 0/1\n", "!No later")
}

func TestDecideOnACompactedTopic(t *testing.T) {
	broker := auditBroker(t, "left-out")
	audited.CreateTopic(t, auditProducer(t, broker), "payments", 1, map[string]*string{"cleanup.policy": new("compact,delete")})
	checkWith(t, "UPSTREAM_BROKERS="+broker, "IDEMPOTENCY_KEYS="+paymentsRule)
	direct := auditProducer(t, broker)
	produceForAudit(t, direct, "payments", sentPayment("gone", "0", 5, 0), sentPayment("a", "1", 5, 0), sentPayment("b", "2", 5, 0), sentPayment("c", "2", 7, 2))
	produceForAudit(t, direct, "left-out",
		letterOf(sentPayment("a", "1", 6, 1), 1, true),
		letterOf(sentPayment("b", "2", 6, 1), 2, true),
		letterOf(sentPayment("b", "2", 6, 3), 2, true), // a retry, which only looks newer than c
		letterOf(sentPayment("gone", "0", 6, 1), 0, true))
	deleteUpTo(t, broker, 1)
	expectCommand(t, listConflicts, 1, "consumer's records", "--letter 0/0\n", "may have a later value", "--letter 0/1 --dismiss", "!--letter 0/1\n", "!No later")
	for _, place := range []string{"0/1", "0/2", "0/3"} {
		expectCommand(t, restoreLetter+place, 1, "may have a later value", "into payments: 0\n")
	}
	expectCommand(t, restoreLetter+"0/0-3", 1, "into payments: 1\n")
	expectCommand(t, restoreLetter+"0/0-3 --dismiss", 0, "in the topic already", "open conflicts of payments: 0\n")
}

func TestADecisionLiesInEachPartitionOfItsConflict(t *testing.T) {
	for args, open := range map[string]int{"--letter 0/0,1/0": 0, "--conflicts": 0, "--letter 0/0 --dismiss": 0, "--letter 0/0 --dismiss;--letter 0/0 --reopen": 1} {
		_, broker, direct := withoutGate(t, 3)
		produceForAudit(t, direct, "payments", sentPayment("a", "1", 5, 0))
		first := letterOf(sentPayment("a", "1", 6, 1), 0, true)
		retry := first
		retry.Partition = 1
		produceForAudit(t, direct, "left-out", first, retry)
		for step := range strings.SplitSeq(args, ";") {
			expectCommand(t, restorePayments+step, 0, "!into payments: 2")
		}
		expectRecords(t, broker, "left-out", int64(4+2*open))
		var before kadm.Offsets
		before.AddOffset("left-out", 0, int64(2+open), -1)
		if _, err := kadm.NewClient(direct).DeleteRecords(t.Context(), before); err != nil {
			t.Fatal(err)
		}
		expectOpen(t, open)
	}
}

func TestTwoRulesShareTheirLetters(t *testing.T) {
	const rules = "IDEMPOTENCY_KEYS=" + paymentsRule + "; refunds json:id enforce compare=json:amount dead-letter=left-out"
	broker := auditBroker(t, "payments", "refunds", "left-out")
	gate := auditProducer(t, gateBefore(t, broker, rules))
	checkWith(t, "UPSTREAM_BROKERS="+broker, rules)
	for _, topic := range []string{"payments", "refunds"} {
		produceForAudit(t, gate, topic, sentPayment("a", "1", 5, 0))
		produceForAudit(t, gate, topic, sentPayment("a", "1", 6, 1))
	}
	expectOpen(t, 2)
	expectCommand(t, restoreLetter+"0/1", 2, "no dead letter of payments at 0/1")
	expectCommand(t, restoreLetter+"0/0-1 --dismiss", 0)
	expectCommand(t, "check kafka --strict", 1, "--topic refunds --conflicts", "!--topic payments")
	expectCommand(t, "restore --topic refunds --letter 0/1", 0, "into refunds: 1\n")
	expectOpen(t, 0)
}

// The topic has a marked letter's message: it has won a race, or a run has died before its decision.
func TestCloseWhatTheTopicHas(t *testing.T) {
	for _, args := range []string{"--close-stored", "--letter 0/0", "--conflicts --id b", "--by json:id --since 1s", "--all --since 1s"} {
		_, broker, direct := withoutGate(t, 1)
		winner, putBack := sentPayment("a", "1", 5, 0), sentPayment("b", "1", 6, 1)
		produceForAudit(t, direct, "payments", winner, sentPayment("b", "1", 5, 0), putBack)
		produceForAudit(t, direct, "left-out", letterOf(winner, -1, true), letterOf(putBack, 1, true), letterOf(sentPayment("a", "1", 7, 1), 0, true))
		expectCommand(t, listConflicts, 0, "has 2 of the open conflicts", "--close-stored\n", "!--letter 0/0", "!--letter 0/1")
		expectCommand(t, findPayments+"--id b", 0, "--close-stored\n", "!--letter")
		expectCommand(t, restorePayments+args+" --dry-run", 0)
		expectOpen(t, 3)
		expectCommand(t, restorePayments+args, 0, "had them already: 2\n")
		expectOpen(t, 1)
		expectRecords(t, broker, "payments", 3)
	}
}

func TestAnOutdatedRuleClosesOnlyWhatItPutsBack(t *testing.T) {
	_, send := ruledPayments(t, paymentsRule)
	send(sentPayment("a", "1", 5, 0))
	send(sentPayment("a", "2", 5, 1), sentPayment("a", "1", 6, 1))
	t.Setenv("IDEMPOTENCY_KEYS", "payments json:id enforce compare=json:amount dead-letter=left-out")
	expectCommand(t, restorePayments+"--conflicts", 0, "into payments: 1\n", "had them already: 1\n")
	t.Setenv("IDEMPOTENCY_KEYS", paymentsRule)
	expectOpen(t, 1)
	expectCommand(t, restoreLetter+"0/0", 0, "into payments: 1\n")
}

func TestDecideWithoutTheRights(t *testing.T) {
	user := []kfake.ACL{
		{Resource: kmsg.ACLResourceTypeTopic, Name: "payments", Pattern: kmsg.ACLResourcePatternTypeLiteral, Operation: kmsg.ACLOperationAll, Allow: true},
		{Resource: kmsg.ACLResourceTypeTopic, Name: "left-out", Pattern: kmsg.ACLResourcePatternTypeLiteral, Operation: kmsg.ACLOperationRead, Allow: true},
	}
	k := startSecured(t, kfake.NumBrokers(1), kfake.SeedTopics(1, "left-out"), kfake.EnableACLs(), kfake.User("PLAIN", "bob", "private", user...))
	settings := k.settings("UPSTREAM_BROKERS="+k.addr, "IDEMPOTENCY_KEYS="+paymentsRule)
	gate := auditProducer(t, gateBefore(t, k.addr, settings...))
	produceForAudit(t, gate, "payments", sentPayment("a", "1", 5, 0))
	produceForAudit(t, gate, "payments", sentPayment("a", "1", 6, 1))
	checkWith(t, append(settings, "UPSTREAM_SASL_USER=bob")...)
	expectCommand(t, restoreLetter+"0/0", 2, "may not write to the topic left-out", "nothing was written")
	expectCommand(t, restorePayments+"--conflicts", 0, "into payments: 1\n", "warning", "WRITE", "--close-stored")
	t.Setenv("UPSTREAM_SASL_USER", "alice")
	expectOpen(t, 1)
	expectCommand(t, restoreLetter+"0/0", 0, "into payments: 0\n")
	expectOpen(t, 0)
}

func TestCheckCannotCountWithoutRead(t *testing.T) {
	k, _, direct := withoutGate(t, 1)
	produceForAudit(t, direct, "payments", sentPayment("a", "1", 5, 0))
	produceForAudit(t, direct, "left-out", letterOf(sentPayment("a", "1", 5, 1), 0, false))
	expectOpen(t, 0)
	k.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.Fetch}, Topic: "left-out", Err: kerr.TopicAuthorizationFailed, Count: -1})
	expectCommand(t, "check kafka --json", 0, `"ready": true`, "could not be counted", `"open_conflicts": null`)
	expectCommand(t, "check kafka --strict", 1, "Not confirmed")
}

func TestAClientsMessageIsNoDecision(t *testing.T) {
	broker, send := ruledPayments(t, paymentsRule)
	send(sentPayment("a", "1", 5, 0))
	send(sentPayment("a", "1", 6, 1))
	expectCommand(t, restoreLetter+"0/0 --dismiss", 0)
	second := auditProducer(t, broker, kgo.ConsumeTopics("left-out"), kgo.ConsumeResetOffset(kgo.NewOffset().At(1)))
	lookalike := sentPayment("a", "1", 7, 2)
	lookalike.Headers = slices.Clone(second.PollRecords(t.Context(), 1).Records()[0].Headers)
	send(lookalike)
	expectOpen(t, 1)
	expectCommand(t, restoreLetter+"0/2", 0, "into payments: 1\n")
	expectOpen(t, 0)
}

// The rule takes the account for the id. Of three further payments, only one has another amount.
func TestAWrongIDLeadsToBy(t *testing.T) {
	for _, at := range []time.Duration{0, lastWeek} {
		broker, send := ruledPayments(t, "payments json:account enforce compare=json:amount dead-letter=left-out")
		send(sentPayment("a", "1", 5, at))
		send(sentPayment("b", "1", 6, at+1), sentPayment("c", "1", 5, at+1), sentPayment("d", "1", 5, at+1), sentPayment("a", "1", 5, at+1))
		expectCommand(t, listConflicts, 0, "differ from their originals in json:id.\n", "--by IDENTITY --dry-run")
		expectCommand(t, restoreLetter+"0/0", 0, "open conflicts of payments: 0\n")
		t.Setenv("IDEMPOTENCY_KEYS", paymentsRule)
		const next = restorePayments + "--by json:id --dry-run"
		expectCommand(t, "check kafka", 0, "Messages may be missing", "whose json:id it lacks: 2", next)
		expectCommand(t, "check kafka --strict --json", 1, `"ready": true`, `"open_conflicts": 0`)
		expectCommand(t, listConflicts, 1, next)
		expectCommand(t, restoreLetter+"0/2 --dismiss", 0)
		expectCommand(t, restorePayments+"--by json:id", 0, "into payments: 1\n")
		expectCommand(t, "check kafka --strict", 0, "Ready.")
		expectRecords(t, broker, "payments", 3)
	}
}

func TestCheckNamesAFloodOfLettersOfAnotherID(t *testing.T) {
	_, _, direct := withoutGate(t, 1)
	t.Setenv("IDEMPOTENCY_KEYS", "payments json:account enforce compare=json:amount dead-letter=left-out")
	produceForAudit(t, direct, "payments", sentPayment("a", "1", 5, lastWeek))
	produceForAudit(t, direct, "left-out", slices.Repeat([]kgo.Record{letterOf(sentPayment("a", "2", 5, lastWeek), 0, false)}, 100_001)...)
	expectCommand(t, "check kafka", 0, "Messages may be missing", "another identity: 100001;", "--by json:account --dry-run")
}
