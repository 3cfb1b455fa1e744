package restore_test

import (
	"encoding/json"
	"fmt"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/cmd/oncegate/internal/clitest"
)

// This file is about the list of oncegate conflicts.

func paid(id string, amount, attempt int) kgo.Record {
	return kgo.Record{Value: fmt.Appendf(nil, `{"id":%q,"amount":%d,"attempt":%d}`, id, amount, attempt)}
}

var groupCommand = regexp.MustCompile(`oncegate conflicts .* --values`)

// follow runs the command of each group in a list, and then the dry run that this prints.
func follow(t *testing.T, list string, groups int, text string) {
	t.Helper()
	commands := groupCommand.FindAllString(list, -1)
	if len(commands) != groups {
		t.Fatalf("the commands are %q", commands)
	}
	for _, line := range commands {
		clitest.Expect(t, clitest.Advice(clitest.Expect(t, line, 1, "open conflicts at these places"))[0], 0, text)
	}
}

func TestConflictsAreListedByGroups(t *testing.T) {
	t.Parallel()
	broker, send := clitest.RuledPayments(t, threeWords)
	clitest.Expect(t, "conflicts", 0, "No conflict is open.")
	send(paid("a", 5, 1), paid("b", 5, 1), paid("c", 5, 1))
	send(paid("a", 5, 2), paid("b", 9900, 1), paid("c", 5, 2))
	send(paid("b", 9900, 1))
	send(paid("d", 5, 1), paid("d", 5, 3)) // its letter has no offset of the original

	list := clitest.Expect(t, "conflicts", 1, "open conflicts of payments: 4", "3 differ in json:attempt", "--letter 0/0,0/2,0/4 --values\n",
		"1 differs in json:amount", "--letter 0/1 --values\n", "Who counts in json:attempt?",
		"  a  2", "Z  dead letter 0/0  differs in json:attempt\n", "  b  2", "dead letter 0/1  differs in json:amount\n", "open conflicts: 4", "!skipped 9900", "!oncegate restore")
	follow(t, list, 2, "If Kafka has never had it")
	clitest.Expect(t, "conflicts --topic payments --values", 1, "json:attempt: stored 1, skipped 2\n", "json:amount: stored 5, skipped 9900\n")
	clitest.ExpectRecords(t, broker, "payments", 4)
	clitest.ExpectRecords(t, broker, current, 5)

	clitest.Expect(t, clitest.RestoreLetter+"0/0,0/2,0/4 --dismiss", 0)
	var report struct {
		Open   int
		Topics []struct{ Conflicts []map[string]any }
	}
	if err := json.Unmarshal([]byte(clitest.Expect(t, "conflicts --json", 1)), &report); err != nil {
		t.Fatal(err)
	}
	c := report.Topics[0].Conflicts[0]
	if got := fmt.Sprint(report.Open, c["id"], c["letter"], c["original"], c["parts"], c["values"]); got != "1bmap[offset:1 partition:0] map[offset:1 partition:0] [json:amount] <nil>" {
		t.Errorf("got %s", got)
	}
	clitest.Expect(t, clitest.RestoreLetter+"0/1", 0)
	clitest.Expect(t, "conflicts --topic payments", 0, "No conflict is open.")
}

// The dry run of restore compares only the first thousand.
func TestAFloodHidesNoOtherConflict(t *testing.T) {
	t.Parallel()
	_, send := clitest.RuledPayments(t, threeWords)
	for attempt := range 2 {
		var all []kgo.Record
		for i := range 6000 {
			all = append(all, paid(fmt.Sprint("p", i), 5, attempt))
		}
		send(all...)
	}
	send(paid("p5999", 6, 0))
	clitest.Expect(t, "conflicts", 1, "6000 differ in json:attempt; the first 1000:", "--letter 0/0-999 --values", "1 differs in json:amount", "--letter 0/6000 --values")
}

func TestConflictsOfAllRulesAreListed(t *testing.T) {
	t.Parallel()
	broker := clitest.Broker(t, "payments", "refunds", "orders", "left-out", former)
	const rules = "IDEMPOTENCY_KEYS=payments,refunds json:id enforce dead-letter=left-out; orders json:id enforce"
	gate := clitest.Producer(t, clitest.GateBefore(t, broker, rules))
	for _, topic := range []string{"payments", "refunds", "orders"} {
		for _, amount := range []int{5, 5, 6} {
			clitest.Produce(t, gate, topic, paid("\u202e"+topic, amount, 1))
		}
	}
	earlier := paid("gone", 6, 1)
	earlier.Timestamp = time.Now()
	clitest.Produce(t, clitest.Producer(t, broker), former, clitest.LetterOf(earlier, 7, true))
	clitest.SetWithPorts(t, "UPSTREAM_BROKERS="+broker, rules)
	list := clitest.Expect(t, "conflicts", 1, "open conflicts of orders: 1", "open conflicts of payments: 1", "open conflicts of payments: 1",
		"1 without an original", "--dead-letter "+former, "open conflicts of refunds: 1", "open conflicts: 4", "!\u202e")
	follow(t, list, 4, "conflict: json:id")
}

func TestAPlaceFromBeforeDeadLetterNamesItsTopic(t *testing.T) {
	t.Parallel()
	_, send := clitest.RuledPayments(t, threeWords)
	send(paid("a", 5, 1))
	send(paid("a", 6, 1))
	clitest.Set(t, "IDEMPOTENCY_KEYS="+threeWords+" dead-letter=left-out")
	follow(t, clitest.Expect(t, "conflicts", 1, "dead letter 0/0 in "+current), 1, "If Kafka has never had it")
}

func TestNoListedCommandIsOneFlagFromPayingRepeatsTwice(t *testing.T) {
	t.Parallel()
	_, send := clitest.RuledPayments(t, threeWords)
	send(clitest.Payment("a", "1", 5, 0))
	send(clitest.Payment("a", "1", 5, 1))
	clitest.Expect(t, groupCommand.FindString(clitest.Expect(t, "conflicts", 1, "!oncegate restore")), 1, "--letter 0/0 --dismiss --dry-run\n")
}

func TestATopicThatIsNotSeenGetsNoAllClear(t *testing.T) {
	t.Parallel()
	clitest.SetWithPorts(t, "UPSTREAM_BROKERS="+clitest.Broker(t, "orders"), "IDEMPOTENCY_KEYS=orders,pay* json:id enforce; refunds-* json:id enforce")
	clitest.Expect(t, "conflicts", 2, "no topic for the rule refunds-*", "!No conflict is open", "!orders")
	clitest.Expect(t, "conflicts --topic paymnts", 2, "doesn't exist", "!No conflict is open")
	clitest.Expect(t, "conflicts --topic orders", 0, "No conflict is open")
	clitest.Expect(t, "conflicts --topic orders --dead-letter oncegate-conflicts.ORDRS", 2, "doesn't exist")
	clitest.Expect(t, "conflicts --topic orders --letter 0/7", 2, "no open conflict is at these places")
	for _, rule := range []string{"ordrs json:id enforce", "ordrs-* json:id observe"} {
		clitest.Set(t, "IDEMPOTENCY_KEYS="+rule)
		clitest.Expect(t, "conflicts", 2, "no topic for the rule ordrs")
	}
}

func TestDeniedConflictsAreNoAllClear(t *testing.T) {
	t.Parallel()
	asUser(t, map[string][]kmsg.ACLOperation{"payments": {kmsg.ACLOperationAll}})
	for _, line := range []string{"conflicts", "conflicts --topic payments"} {
		clitest.Expect(t, line, 2, "the conflicts of payments were not read", current, "!No conflict is open")
	}
}

// asUser starts a cluster with the topic for conflicts, and gives the commands a user with some rights.
func asUser(t *testing.T, rights map[string][]kmsg.ACLOperation) (k *kfake.Cluster) {
	user := []kfake.ACL{{Resource: kmsg.ACLResourceTypeCluster, Name: "kafka-cluster", Pattern: kmsg.ACLResourcePatternTypeLiteral, Operation: kmsg.ACLOperationIdempotentWrite, Allow: true}}
	for topic, all := range rights {
		for _, operation := range all {
			user = append(user, kfake.ACL{Resource: kmsg.ACLResourceTypeTopic, Name: topic, Pattern: kmsg.ACLResourcePatternTypeLiteral, Operation: operation, Allow: true})
		}
	}
	k, _ = clitest.Cluster(t, kfake.SeedTopics(1, current), kfake.EnableSASL(), kfake.EnableACLs(), kfake.User("PLAIN", "bob", "private", user...))
	clitest.Set(t, "IDEMPOTENCY_KEYS="+threeWords, "UPSTREAM_SASL_MECHANISM=PLAIN", "UPSTREAM_SASL_USER=bob", "UPSTREAM_SASL_PASSWORD=private")
	return k
}

func TestConflictsRefusesWhatItWouldMisread(t *testing.T) {
	t.Parallel()
	clitest.Set(t, "UPSTREAM_BROKERS=127.0.0.1:1")
	clitest.Expect(t, "conflicts", 2, "there is no rule")
	clitest.Set(t, "IDEMPOTENCY_KEYS="+threeWords)
	for args, text := range map[string]string{
		"--topic orders":                  "there is no rule for orders",
		"--topic ''":                      "it names no topic",
		"--purge":                         "need --topic",
		"--topic payments --purge --json": "--purge excludes",
		"payments":                        "payments",
	} {
		if out := clitest.Expect(t, "conflicts "+args, 2, text); !strings.Contains(out, "lists the flags") {
			t.Errorf("%s: %s", args, out)
		}
	}
}
