package restore_test

import (
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl/plain"

	"github.com/oncegate/oncegate/cmd/oncegate/internal/clitest"
)

// This file is about the topic in which 0.11.0 has kept conflicts.

const (
	former  = "oncegate-skipped.payments"
	current = "oncegate-conflicts.PAYMENTS"
)

// upgraded has the originals a, b and c, and conflicts of a and b from before the upgrade. send writes through an Oncegate.
func upgraded(t *testing.T) (broker string, conflicts map[string]kgo.Record, send func(...kgo.Record)) {
	broker, conflicts = clitest.Broker(t, "payments", former), make(map[string]kgo.Record)
	gate := clitest.Producer(t, clitest.GateBefore(t, broker, "IDEMPOTENCY_KEYS="+threeWords))
	send = func(all ...kgo.Record) { clitest.Produce(t, gate, "payments", all...) }
	for i, id := range []string{"a", "b", "c"} {
		send(clitest.Payment(id, id, 5, 0))
		conflicts[id] = clitest.Payment(id, id, 6, 1)
		if id != "c" {
			clitest.Produce(t, clitest.Producer(t, broker), former, clitest.LetterOf(conflicts[id], i, true))
		}
	}
	clitest.SetWithPorts(t, "UPSTREAM_BROKERS="+broker, "IDEMPOTENCY_KEYS="+threeWords)
	return broker, conflicts, send
}

func TestFormerConflictsStayOpen(t *testing.T) {
	t.Parallel()
	broker, _, _ := upgraded(t)
	clitest.ExpectOpen(t, 2)
	clitest.Expect(t, clitest.FindPayments+"--id b", 0, "1 kept as a conflict, 1 missing", "--dead-letter "+former+" --topic payments --letter 0/1\n")
	clitest.Expect(t, clitest.RestoreLetter+"0/1 --dead-letter "+current, 2, current+" has no dead letter of payments at 0/1")
	clitest.Expect(t, clitest.RestoreLetter+"0/1", 0, "put back into payments: 1\n", "open conflicts of payments: 1")
	clitest.Expect(t, clitest.RestoreLetter+"0/0 --dismiss --dead-letter "+former, 0, "open conflicts of payments: 0")
	clitest.ExpectOpen(t, 0)
	clitest.ExpectRecords(t, broker, "payments", 4)
	clitest.ExpectRecords(t, broker, former, 4)
}

func TestAConflictInBothTopicsIsOne(t *testing.T) {
	t.Parallel()
	broker, conflicts, send := upgraded(t)
	send(conflicts["c"]) // at 0/0, as a is in the other topic
	send(conflicts["b"])
	clitest.ExpectOpen(t, 3)
	clitest.Expect(t, "conflicts --json", 1, `"dead_letter": "`+current+`"`, `"topic": "`+former+`"`)
	clitest.Expect(t, clitest.FindPayments+"--id b", 0, "2 kept as a conflict, 1 missing", "dead letter 0/1 in "+former, "dead letter 0/1 in "+current)
	clitest.Expect(t, clitest.FindPayments+"--id b --json", 0, `"dead_letter_topic"`, `"`+current+`"`, "!"+former+" and ")
	clitest.Expect(t, clitest.RestoreLetter+"0/0", 2, "two topics have the place 0/0", "nothing was written")
	clitest.Expect(t, clitest.RestorePayments+"--conflicts", 2, former+" --topic payments --letter 0/0-1 --dry-run", current+" --topic payments --letter 0/0 --dry-run")

	clitest.Expect(t, clitest.RestoreLetter+"0/1 --dead-letter "+current, 0, "put back into payments: 1\n", "open conflicts of payments: 2")
	clitest.ExpectRecords(t, broker, former, 3)
	clitest.ExpectRecords(t, broker, current, 3)
	clitest.Expect(t, clitest.RestoreLetter+"0/1 --dead-letter "+former, 0, "is in the topic already", "put back into payments: 0\n")

	for _, line := range clitest.Advice(clitest.Expect(t, clitest.ListConflicts, 0)) {
		if strings.Contains(line, "--letter") && !strings.Contains(line, "--dismiss") {
			clitest.Expect(t, strings.TrimPrefix(line, "oncegate "), 0, "put back into payments: 1\n")
		}
	}
	clitest.ExpectOpen(t, 0)
	clitest.ExpectRecords(t, broker, "payments", 6)
}

func TestAFormerDecisionCoversANewRetry(t *testing.T) {
	t.Parallel()
	broker, conflicts, send := upgraded(t)
	clitest.Expect(t, clitest.RestoreLetter+"0/0-1 --dismiss", 0, "open conflicts of payments: 0")
	send(conflicts["a"])
	clitest.ExpectOpen(t, 0)
	clitest.Expect(t, clitest.RestorePayments+"--conflicts --id a", 0, "put back into payments: 0\n")
	clitest.ExpectRecords(t, broker, "payments", 3)
}

func TestFindReadsTheFormerTopicWithOnlyItsRights(t *testing.T) {
	t.Parallel()
	var user []kfake.ACL
	for _, topic := range []string{"payments", former} {
		user = append(user, kfake.ACL{Resource: kmsg.ACLResourceTypeTopic, Name: topic, Pattern: kmsg.ACLResourcePatternTypeLiteral, Operation: kmsg.ACLOperationAll, Allow: true})
	}
	k, _ := clitest.Cluster(t, kfake.SeedTopics(1, former), kfake.EnableSASL(), kfake.EnableACLs(), kfake.User("PLAIN", "bob", "private", user...))
	bob := clitest.Producer(t, k.ListenAddrs()[0], kgo.SASL(plain.Auth{User: "bob", Pass: "private"}.AsMechanism()), kgo.DisableIdempotentWrite())
	clitest.Produce(t, bob, "payments", clitest.Payment("a", "1", 5, 0))
	clitest.Produce(t, bob, former, clitest.LetterOf(clitest.Payment("a", "1", 6, 1), 0, true))
	clitest.Set(t, "UPSTREAM_BROKERS="+k.ListenAddrs()[0], "IDEMPOTENCY_KEYS="+threeWords,
		"UPSTREAM_SASL_MECHANISM=PLAIN", "UPSTREAM_SASL_USER=bob", "UPSTREAM_SASL_PASSWORD=private")
	clitest.Expect(t, clitest.FindPayments+"--id a", 2, "1 kept as a conflict, 1 missing", "were not read", current)
}
