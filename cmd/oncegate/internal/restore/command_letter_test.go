package restore_test

import (
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/cmd/oncegate/internal/clitest"
	"github.com/oncegate/oncegate/internal/kafka/records"
	"github.com/oncegate/oncegate/test/kit/audited"
)

func TestDecideTwoConflictsOfOneID(t *testing.T) {
	t.Parallel()
	broker, send := clitest.RuledPayments(t, clitest.PaymentsRule)
	send(clitest.Payment("a", "1", 5, 0))
	clitest.ExpectOpen(t, 0)
	send(clitest.Payment("a", "1", 99, 1), clitest.Payment("a", "1", 88, 2), clitest.Payment("a", "1", 88, 3), clitest.Payment("a", "1", 5, 4))
	clitest.ExpectOpen(t, 2)
	clitest.Expect(t, "check kafka", 0, "Messages may be missing", "open conflicts of payments: 2", "oncegate conflicts --topic payments")
	clitest.Expect(t, clitest.ListConflicts, 0, "--letter 0/0\n", "--letter 0/0 --dismiss\n", "--letter 0/1\n", "!--letter 0/2", "!--by")

	for args, says := range map[string]string{
		"0/1,0/3": "0/3 is a repeat", "0/3 --dismiss": "0/3 is a repeat", "0/1 --letter 0/9": "no dead letter of payments at 0/9", "4/0-9": "at 4/0-9",
		"1": "its partition and offset", "0/0 0/1": "commas", "0/1 --id a": "excludes", "0/1 --dismiss --reopen": "exclude each other",
	} {
		clitest.Expect(t, clitest.RestoreLetter+args, 2, says)
	}
	clitest.Expect(t, clitest.RestorePayments+"--conflicts --dismiss", 2, "need --letter")
	clitest.Expect(t, clitest.RestoreLetter+"0/1 --brokers "+clitest.GateBefore(t, broker), 2, "names an Oncegate")
	clitest.Expect(t, clitest.RestoreLetter+"0/0-9 --dry-run", 0, "would be put back into payments: 2\n", "no conflicts: 1\n")
	clitest.Expect(t, clitest.RestoreLetter+"0/0 --dismiss --dry-run", 0, "would be dismissed")
	clitest.ExpectRecords(t, broker, "payments", 1)
	clitest.ExpectRecords(t, broker, "left-out", 4)

	clitest.Expect(t, clitest.RestoreLetter+"0/1-3", 0, "json:amount 88", "into payments: 1\n", "open conflicts of payments: 1\n")
	clitest.Expect(t, clitest.RestoreLetter+"0/2", 0, "in the topic already", "into payments: 0\n")
	clitest.Expect(t, clitest.RestoreLetter+"0/2 --reopen", 0, "in the topic already")
	clitest.Expect(t, clitest.RestoreLetter+"0/0 --dismiss", 0, "dismissed", "open conflicts of payments: 0\n")
	send(clitest.Payment("a", "1", 99, 5))
	clitest.ExpectOpen(t, 0)
	clitest.Expect(t, clitest.RestoreLetter+"0/0", 1, "--reopen", "into payments: 0\n")
	clitest.Expect(t, clitest.RestorePayments+"--conflicts", 0, "into payments: 0\n", "dismissed, or stored before: 2\n", "!other messages")
	clitest.Expect(t, clitest.RestorePayments+"--by json:amount", 0, "into payments: 0\n")
	clitest.Expect(t, clitest.RestorePayments+"--all --dry-run", 0, "into payments: 5\n")
	clitest.Expect(t, clitest.FindPayments+"--id a", 0, "a: 2 stored, 5 skipped, 1 dismissed\n", "decision 0/4", "Z  stored", "decision 0/5", "Z  dismissed", "!oncegate restore")
	if s := clitest.FindStory(t, "--id a"); s.Missing != 1 || s.Restore != "" || s.Letters[4].Decided != "dismissed" || len(s.Waiting) != 0 {
		t.Errorf("%+v", s)
	}
	clitest.Set(t, "IDEMPOTENCY_KEYS=")
	clitest.Expect(t, clitest.RestorePayments+"--dead-letter left-out --by json:amount", 0, "into payments: 0\n")
	clitest.Expect(t, clitest.RestoreLetter+"0/0", 2, "--letter needs the rule")
	clitest.Set(t, "IDEMPOTENCY_KEYS="+clitest.PaymentsRule)

	clitest.Expect(t, clitest.RestoreLetter+"0/0 --reopen", 0, "reopened")
	clitest.ExpectOpen(t, 1)
	clitest.Expect(t, clitest.RestoreLetter+"0/0", 0, "into payments: 1\n")
	clitest.ExpectOpen(t, 0)
	clitest.ExpectRecords(t, broker, "payments", 3)
}

func TestDecisionsOutliveTheTopic(t *testing.T) {
	t.Parallel()
	broker, send := clitest.RuledPayments(t, clitest.PaymentsRule)
	send(clitest.Payment("a", "1", 5, clitest.LastWeek), clitest.Payment("b", "1", 5, clitest.LastWeek))
	send(clitest.Payment("a", "1", 6, clitest.LastWeek+1), clitest.Payment("b", "1", 7, clitest.LastWeek+1), clitest.Payment("b", "1", 5, clitest.LastWeek+1))
	clitest.Expect(t, clitest.RestorePayments+"--conflicts --id a", 0, "into payments: 1\n")
	clitest.DeleteUpTo(t, broker, 3)
	clitest.ExpectOpen(t, 1)
	clitest.Expect(t, clitest.ListConflicts+" --id a", 0, "!--letter")
	clitest.Expect(t, clitest.FindPayments+"--id a", 0, "1 stored before", "!may never")
	clitest.Expect(t, clitest.RestorePayments+"--by json:id --id a", 0, "into payments: 0\n")
	clitest.Expect(t, clitest.RestoreLetter+"0/0", 0, "was stored before", "into payments: 0\n")
	clitest.Expect(t, clitest.RestoreLetter+"0/2", 2, "its mark says that it is a repeat")
	clitest.Expect(t, clitest.RestoreLetter+"0/1", 0, "only its mark", "into payments: 1\n")
	clitest.ExpectOpen(t, 0)
}

// Kafka has lost the copy that was put back, but neither its original nor the decision.
func TestTheTopicOutranksADecision(t *testing.T) {
	t.Parallel()
	_, broker, direct := clitest.WithoutGate(t, 1)
	clitest.Produce(t, direct, "payments", clitest.Payment("a", "1", 5, 0))
	clitest.Produce(t, direct, "left-out", clitest.LetterOf(clitest.Payment("a", "1", 6, 1), 0, true))
	clitest.Expect(t, clitest.RestoreLetter+"0/0", 0, "into payments: 1\n")
	letters := clitest.Producer(t, broker, kgo.ConsumeTopics("left-out"))
	_, _, direct = clitest.WithoutGate(t, 1)
	clitest.Produce(t, direct, "payments", clitest.Payment("a", "1", 5, 0))
	for range 2 {
		audited.Produce(t, direct, letters.PollRecords(t.Context(), 1).Records()...)
	}
	clitest.Expect(t, "check kafka --strict", 1, "not in payments: 1")
	clitest.Expect(t, clitest.RestoreLetter+"0/0", 0, "into payments: 1\n")
}

func TestDecideAConflictWithoutAFlag(t *testing.T) {
	t.Parallel()
	_, _, direct := clitest.WithoutGate(t, 1)
	clitest.Produce(t, direct, "payments", clitest.Payment("a", "1", 5, 0))
	clitest.Produce(t, direct, "left-out", clitest.LetterOf(clitest.Payment("a", "1", 6, 1), 0, false), clitest.LetterOf(clitest.Payment("a", "1", 7, 1), 0, false))
	clitest.Expect(t, "check kafka --strict", 1, "not in payments: 2, at 0/0, 0/1")
	clitest.Expect(t, clitest.ListConflicts, 0, "--letter 0/0\n", "--letter 0/1\n")
	clitest.Expect(t, clitest.RestoreLetter+"0/0", 0, "into payments: 1\n")
	clitest.Expect(t, clitest.RestoreLetter+"0/1 --dismiss", 0)
	clitest.ExpectOpen(t, 0)
}

func TestALateRetryOpensAConflictAgain(t *testing.T) {
	t.Parallel()
	_, _, direct := clitest.WithoutGate(t, 1)
	clitest.Set(t, "IDEMPOTENCY_KEYS="+clitest.PaymentsRule+" window=1m")
	clitest.Produce(t, direct, "payments", clitest.Payment("a", "1", 5, 0))
	clitest.Produce(t, direct, "left-out", clitest.LetterOf(clitest.Payment("a", "1", 6, 1), 0, true))
	clitest.Expect(t, clitest.RestoreLetter+"0/0 --dismiss", 0)
	clitest.Produce(t, direct, "left-out", clitest.LetterOf(clitest.Payment("a", "1", 6, 4000), 0, true))
	clitest.Expect(t, clitest.FindPayments+"--id a", 0, "2 skipped, 1 missing\n", "decided before: dismissed", "--letter 0/2\n")
	clitest.Expect(t, clitest.RestoreLetter+"0/0-2 --dismiss", 0, "dead letter 0/2", "open conflicts of payments: 0\n")
}

func TestEvidenceThatAConflictWasPaidAgain(t *testing.T) {
	t.Parallel()
	broker, send := clitest.RuledPayments(t, clitest.PaymentsRule)
	send(clitest.Payment("earlier", "1", 88, 0), clitest.Payment("a", "1", 5, 1), clitest.Payment("b", "1", 5, 1))
	send(clitest.Payment("a", "1", 99, 2), clitest.Payment("b", "1", 88, 2))
	for n := range time.Duration(4) {
		send(clitest.Payment(fmt.Sprint("again-", int(n)), "1", 99, 3+n))
	}
	send(clitest.Payment("a", "1", 99, 3000))
	clitest.DeleteUpTo(t, broker, 1) // it still reaches back to the conflicts
	for _, command := range []string{clitest.ListConflicts, clitest.FindPayments} {
		clitest.Expect(t, command+" --id a", 0, "equal compared parts: 4\n", "id again-0, time 2", "again-2", "--letter 0/0\n", "--dismiss\n", "!again-3", "!No later")
		clitest.Expect(t, command+" --id b", 0, "No later message", "--letter 0/1\n", "--dismiss\n", "!consumer's records")
		clitest.Expect(t, command+" --id a --since 20m", 0, "again-0", "!No later") // it shows only the retry
	}
	clitest.Expect(t, clitest.RestoreLetter+"0/2 --dry-run", 0, "again-0", "would be put back")
	clitest.DeleteUpTo(t, broker, 4)
	clitest.Expect(t, clitest.ListConflicts+" --id b", 1, "no original", "consumer's records", "--letter 0/1\n", "!No later")
}

func TestDecideOnACompactedTopic(t *testing.T) {
	t.Parallel()
	broker := clitest.Broker(t, "left-out")
	audited.CreateTopic(t, clitest.Producer(t, broker), "payments", 1, map[string]*string{"cleanup.policy": new("compact,delete")})
	clitest.SetWithPorts(t, "UPSTREAM_BROKERS="+broker, "IDEMPOTENCY_KEYS="+clitest.PaymentsRule)
	direct := clitest.Producer(t, broker)
	clitest.Produce(t, direct, "payments", clitest.Payment("gone", "0", 5, 0), clitest.Payment("a", "1", 5, 0), clitest.Payment("b", "2", 5, 0), clitest.Payment("c", "2", 7, 2))
	clitest.Produce(t, direct, "left-out",
		clitest.LetterOf(clitest.Payment("a", "1", 6, 1), 1, true),
		clitest.LetterOf(clitest.Payment("b", "2", 6, 1), 2, true),
		clitest.LetterOf(clitest.Payment("b", "2", 6, 3), 2, true), // a retry, which only looks newer than c
		clitest.LetterOf(clitest.Payment("gone", "0", 6, 1), 0, true))
	clitest.DeleteUpTo(t, broker, 1)
	clitest.Expect(t, clitest.ListConflicts, 1, "consumer's records", "--letter 0/0\n", "may have a later value", "--letter 0/1 --dismiss", "!--letter 0/1\n", "!No later")
	for _, place := range []string{"0/1", "0/2", "0/3"} {
		clitest.Expect(t, clitest.RestoreLetter+place, 1, "may have a later value", "into payments: 0\n")
	}
	clitest.Expect(t, clitest.RestoreLetter+"0/0-3", 1, "into payments: 1\n")
	clitest.Expect(t, clitest.RestoreLetter+"0/0-3 --dismiss", 0, "in the topic already", "open conflicts of payments: 0\n")
}

// A conflict has another record key than its original. That key may have been deleted since, and compaction removes the
// tombstone after delete.retention.ms.
func TestAConflictOutlivesTheTombstoneOfItsRecordKey(t *testing.T) {
	t.Parallel()
	for _, args := range []string{"--letter 0/0", "--conflicts --id a"} {
		for retention, missing := range map[string]int{"7200000": 0, "1800000": 1} { // the conflict is an hour old
			broker := clitest.Broker(t, "left-out")
			direct := clitest.Producer(t, broker)
			audited.CreateTopic(t, direct, "payments", 1, map[string]*string{"cleanup.policy": new("compact"), "delete.retention.ms": &retention})
			clitest.SetWithPorts(t, "UPSTREAM_BROKERS="+broker, "IDEMPOTENCY_KEYS="+clitest.PaymentsRule)
			clitest.Produce(t, direct, "payments", clitest.Payment("a", "1", 5, 0))
			clitest.Produce(t, direct, "left-out", clitest.LetterOf(clitest.Payment("a", "2", 6, 1), 0, true))
			clitest.Expect(t, clitest.RestorePayments+args, missing)
			clitest.ExpectRecords(t, broker, "payments", int64(2-missing))
		}
	}
}

func TestADecisionLiesInEachPartitionOfItsConflict(t *testing.T) {
	t.Parallel()
	for args, open := range map[string]int{"--letter 0/0,1/0": 0, "--conflicts": 0, "--letter 0/0 --dismiss": 0, "--letter 0/0 --dismiss;--letter 0/0 --reopen": 1} {
		_, broker, direct := clitest.WithoutGate(t, 3)
		clitest.Produce(t, direct, "payments", clitest.Payment("a", "1", 5, 0))
		first := clitest.LetterOf(clitest.Payment("a", "1", 6, 1), 0, true)
		retry := first
		retry.Partition = 1
		clitest.Produce(t, direct, "left-out", first, retry)
		for step := range strings.SplitSeq(args, ";") {
			clitest.Expect(t, clitest.RestorePayments+step, 0, "!into payments: 2")
		}
		clitest.ExpectRecords(t, broker, "left-out", int64(4+2*open))
		var before kadm.Offsets
		before.AddOffset("left-out", 0, int64(2+open), -1)
		if _, err := kadm.NewClient(direct).DeleteRecords(t.Context(), before); err != nil {
			t.Fatal(err)
		}
		clitest.ExpectOpen(t, open)
	}
}

func TestTwoRulesShareTheirLetters(t *testing.T) {
	t.Parallel()
	const rules = "IDEMPOTENCY_KEYS=" + clitest.PaymentsRule + "; refunds json:id enforce compare=json:amount dead-letter=left-out"
	broker := clitest.Broker(t, "payments", "refunds", "left-out")
	gate := clitest.Producer(t, clitest.GateBefore(t, broker, rules))
	clitest.SetWithPorts(t, "UPSTREAM_BROKERS="+broker, rules)
	for _, topic := range []string{"payments", "refunds"} {
		clitest.Produce(t, gate, topic, clitest.Payment("a", "1", 5, 0))
		clitest.Produce(t, gate, topic, clitest.Payment("a", "1", 6, 1))
	}
	clitest.ExpectOpen(t, 2)
	clitest.Expect(t, clitest.RestoreLetter+"0/1", 2, "no dead letter of payments at 0/1")
	clitest.Expect(t, clitest.RestoreLetter+"0/0-1 --dismiss", 0)
	clitest.Expect(t, "check kafka --strict", 1, "conflicts --topic refunds", "!--topic payments")
	clitest.Expect(t, "restore --topic refunds --letter 0/1", 0, "into refunds: 1\n")
	clitest.ExpectOpen(t, 0)
}

// The topic has a flagged letter's message: it has won a race, or a run has died before its decision.
func TestCloseWhatTheTopicHas(t *testing.T) {
	t.Parallel()
	for _, args := range []string{"--close-stored", "--letter 0/0", "--conflicts --id b", "--by json:id --since 1s", "--all --since 1s"} {
		_, broker, direct := clitest.WithoutGate(t, 1)
		winner, putBack := clitest.Payment("a", "1", 5, 0), clitest.Payment("b", "1", 6, 1)
		clitest.Produce(t, direct, "payments", winner, clitest.Payment("b", "1", 5, 0), putBack)
		clitest.Produce(t, direct, "left-out", clitest.LetterOf(winner, -1, true), clitest.LetterOf(putBack, 1, true), clitest.LetterOf(clitest.Payment("a", "1", 7, 1), 0, true))
		clitest.Expect(t, clitest.ListConflicts, 0, "has 2 of the open conflicts", "--close-stored\n", "!--letter 0/0", "!--letter 0/1")
		clitest.Expect(t, clitest.FindPayments+"--id b", 0, "--close-stored\n", "!--letter")
		clitest.Expect(t, clitest.RestorePayments+args+" --dry-run", 0)
		clitest.ExpectOpen(t, 3)
		clitest.Expect(t, clitest.RestorePayments+args, 0, "had them already: 2\n")
		clitest.ExpectOpen(t, 1)
		clitest.ExpectRecords(t, broker, "payments", 3)
	}
}

func TestAnOutdatedRuleClosesOnlyWhatItPutsBack(t *testing.T) {
	t.Parallel()
	_, send := clitest.RuledPayments(t, clitest.PaymentsRule)
	send(clitest.Payment("a", "1", 5, 0))
	send(clitest.Payment("a", "2", 5, 1), clitest.Payment("a", "1", 6, 1))
	clitest.Set(t, "IDEMPOTENCY_KEYS=payments json:id enforce compare=json:amount dead-letter=left-out")
	clitest.Expect(t, clitest.RestorePayments+"--conflicts", 0, "into payments: 1\n", "had them already: 1\n")
	clitest.Set(t, "IDEMPOTENCY_KEYS="+clitest.PaymentsRule)
	clitest.ExpectOpen(t, 1)
	clitest.Expect(t, clitest.RestoreLetter+"0/0", 0, "into payments: 1\n")
}

func TestDecideWithoutTheRights(t *testing.T) {
	t.Parallel()
	user := []kfake.ACL{
		{Resource: kmsg.ACLResourceTypeTopic, Name: "payments", Pattern: kmsg.ACLResourcePatternTypeLiteral, Operation: kmsg.ACLOperationAll, Allow: true},
		{Resource: kmsg.ACLResourceTypeTopic, Name: "left-out", Pattern: kmsg.ACLResourcePatternTypeLiteral, Operation: kmsg.ACLOperationRead, Allow: true},
	}
	k := clitest.StartSecured(t, kfake.NumBrokers(1), kfake.SeedTopics(1, "left-out"), kfake.EnableACLs(), kfake.User("PLAIN", "bob", "private", user...))
	settings := k.Settings("UPSTREAM_BROKERS="+k.Addr, "IDEMPOTENCY_KEYS="+clitest.PaymentsRule)
	gate := clitest.Producer(t, clitest.GateBefore(t, k.Addr, settings...))
	clitest.Produce(t, gate, "payments", clitest.Payment("a", "1", 5, 0))
	clitest.Produce(t, gate, "payments", clitest.Payment("a", "1", 6, 1))
	clitest.SetWithPorts(t, append(settings, "UPSTREAM_SASL_USER=bob")...)
	clitest.Expect(t, clitest.RestoreLetter+"0/0", 2, "may not write to the topic left-out", "nothing was written")
	clitest.Expect(t, clitest.RestorePayments+"--conflicts", 0, "into payments: 1\n", "warning", "WRITE", "--close-stored")
	clitest.Set(t, "UPSTREAM_SASL_USER=alice")
	clitest.ExpectOpen(t, 1)
	clitest.Expect(t, clitest.RestoreLetter+"0/0", 0, "into payments: 0\n")
	clitest.ExpectOpen(t, 0)
}

func TestCheckCannotCountWithoutRead(t *testing.T) {
	t.Parallel()
	k, _, direct := clitest.WithoutGate(t, 1)
	clitest.Produce(t, direct, "payments", clitest.Payment("a", "1", 5, 0))
	clitest.Produce(t, direct, "left-out", clitest.LetterOf(clitest.Payment("a", "1", 5, 1), 0, false))
	clitest.ExpectOpen(t, 0)
	k.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.Fetch}, Topic: "left-out", Err: kerr.TopicAuthorizationFailed, Count: -1})
	clitest.Expect(t, "check kafka --json", 0, `"ready": true`, "could not be counted", `"open_conflicts": null`)
	clitest.Expect(t, "check kafka --strict", 1, "Not confirmed")
}

func TestAClientsMessageIsNoDecision(t *testing.T) {
	t.Parallel()
	broker, send := clitest.RuledPayments(t, clitest.PaymentsRule)
	send(clitest.Payment("a", "1", 5, 0))
	send(clitest.Payment("a", "1", 6, 1))
	clitest.Expect(t, clitest.RestoreLetter+"0/0 --dismiss", 0)
	second := clitest.Producer(t, broker, kgo.ConsumeTopics("left-out"), kgo.ConsumeResetOffset(kgo.NewOffset().At(1)))
	lookalike := clitest.Payment("a", "1", 7, 2)
	lookalike.Headers = slices.Clone(second.PollRecords(t.Context(), 1).Records()[0].Headers)
	send(lookalike)
	clitest.ExpectOpen(t, 1)
	clitest.Expect(t, clitest.RestoreLetter+"0/2", 0, "into payments: 1\n")
	clitest.ExpectOpen(t, 0)
}

// The rule takes the account for the id. Of three further payments, only one has another amount.
func TestAWrongIDLeadsToBy(t *testing.T) {
	t.Parallel()
	for _, at := range []time.Duration{0, clitest.LastWeek} {
		broker, send := clitest.RuledPayments(t, "payments json:account enforce compare=json:amount dead-letter=left-out")
		send(clitest.Payment("a", "1", 5, at))
		send(clitest.Payment("b", "1", 6, at+1), clitest.Payment("c", "1", 5, at+1), clitest.Payment("d", "1", 5, at+1), clitest.Payment("a", "1", 5, at+1))
		clitest.Expect(t, clitest.ListConflicts, 0, "differ from their originals in json:id.\n", "--by IDENTITY --dry-run")
		clitest.Expect(t, clitest.RestoreLetter+"0/0", 0, "open conflicts of payments: 0\n")
		clitest.Set(t, "IDEMPOTENCY_KEYS="+clitest.PaymentsRule)
		const next = clitest.RestorePayments + "--by json:id --dry-run"
		clitest.Expect(t, "check kafka", 0, "Messages may be missing", "whose json:id it lacks: 2", next)
		clitest.Expect(t, "check kafka --strict --json", 1, `"ready": true`, `"open_conflicts": 0`)
		clitest.Expect(t, clitest.ListConflicts, 1, next)
		clitest.Expect(t, clitest.RestoreLetter+"0/2 --dismiss", 0)
		clitest.Expect(t, clitest.RestorePayments+"--by json:id", 0, "into payments: 1\n")
		clitest.Expect(t, "check kafka --strict", 0, "Ready.")
		clitest.ExpectRecords(t, broker, "payments", 3)
	}
}

func TestCheckNamesAFloodOfLettersOfAnotherID(t *testing.T) {
	t.Parallel()
	_, _, direct := clitest.WithoutGate(t, 1)
	clitest.Set(t, "IDEMPOTENCY_KEYS=payments json:account enforce compare=json:amount dead-letter=left-out")
	clitest.Produce(t, direct, "payments", clitest.Payment("a", "1", 5, clitest.LastWeek))
	clitest.Produce(t, direct, "left-out", slices.Repeat([]kgo.Record{clitest.LetterOf(clitest.Payment("a", "2", 5, clitest.LastWeek), 0, false)}, 100_001)...)
	clitest.Expect(t, "check kafka", 0, "Messages may be missing", "another identity: 100001;", "--by json:account --dry-run")
}

// Reading a large topic takes long. Meanwhile, a colleague learns that the payment was sent again.
func TestADismissalCountsThatComesWhileTheTopicIsRead(t *testing.T) {
	t.Parallel()
	for args, code := range map[string]int{"--letter 0/0": 1, "--conflicts": 0, "--by json:amount": 0} {
		t.Run(args, func(t *testing.T) {
			k, broker, direct := clitest.WithoutGate(t, 1)
			clitest.Produce(t, direct, "payments", clitest.Payment("a", "1", 5, 0))
			clitest.Produce(t, direct, "left-out", clitest.LetterOf(clitest.Payment("a", "1", 99, 1), 0, true))
			topic := k.TopicInfo("payments").TopicID
			var isReading atomic.Bool
			k.ControlKey(int16(kmsg.Fetch), func(r kmsg.Request) (kmsg.Response, error, bool) {
				k.KeepControl()
				asked := r.(*kmsg.FetchRequest).Topics
				if len(asked) == 1 && (asked[0].TopicID == topic || asked[0].Topic == "payments") && !isReading.Swap(true) {
					k.SleepControl(func() { clitest.Expect(t, clitest.RestoreLetter+"0/0 --dismiss", 0, "dismissed") })
				}
				return nil, nil, false
			})
			clitest.Expect(t, clitest.RestorePayments+args, code, "dismissed", "open conflicts of payments: 0")
			clitest.ExpectRecords(t, broker, "payments", 1)
		})
	}
}

// A backfill's conflict has an old timestamp, but was only just skipped. A later tombstone would still be there.
func TestAFreshConflictWithAnOldTimestampIsPutBack(t *testing.T) {
	t.Parallel()
	broker := clitest.Broker(t, "left-out")
	direct := clitest.Producer(t, broker)
	audited.CreateTopic(t, direct, "payments", 1, map[string]*string{"cleanup.policy": new("compact"), "delete.retention.ms": new("1800000")})
	clitest.SetWithPorts(t, "UPSTREAM_BROKERS="+broker, "IDEMPOTENCY_KEYS="+clitest.PaymentsRule)
	clitest.Produce(t, direct, "payments", clitest.Payment("a", "1", 5, 0))
	letter := clitest.LetterOf(clitest.Payment("a", "2", 6, 1), 0, true) // its header has the timestamp of an hour ago
	letter.Timestamp = time.Now()
	clitest.Produce(t, direct, "left-out", letter)
	clitest.Expect(t, clitest.RestorePayments+"--letter 0/0", 0)
	clitest.ExpectRecords(t, broker, "payments", 2)
}

// Without a date, a new pod would not read the id of an event that is put back, and would say so.
func TestAMessageThatIsPutBackHasADate(t *testing.T) {
	t.Parallel()
	k, broker, direct := clitest.WithoutGate(t, 1)
	clitest.Produce(t, direct, "payments", clitest.Payment("a", "1", 5, 0))
	clitest.Produce(t, direct, "left-out", clitest.LetterOf(clitest.Payment("a", "1", 6, 1), 0, true))
	var isDated atomic.Bool
	k.ControlKey(int16(kmsg.Produce), func(req kmsg.Request) (kmsg.Response, error, bool) {
		if b, err := records.Open(req.(*kmsg.ProduceRequest).Topics[0].Partitions[0].Records); err == nil {
			at, hasDate := b.Date()
			isDated.CompareAndSwap(false, hasDate && time.Since(time.UnixMilli(at)) < time.Minute)
			b.Release()
		}
		return nil, nil, false
	})
	clitest.Expect(t, clitest.RestoreLetter+"0/0", 0, "put back into payments: 1\n")
	clitest.ExpectRecords(t, broker, "payments", 2)
	if !isDated.Load() {
		t.Error("no batch has a date")
	}
}
