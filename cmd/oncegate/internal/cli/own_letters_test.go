package cli

import (
	"io"
	"net"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/cmd/oncegate/internal/clitest"
	"github.com/oncegate/oncegate/internal/kafka/wire"
	"github.com/oncegate/oncegate/internal/report/notice"
	"github.com/oncegate/oncegate/test/kit/fake"
	"github.com/oncegate/oncegate/test/kit/tier"
	"github.com/oncegate/oncegate/test/kit/wait"
)

// Another Oncegate has skipped the conflicts, before this one has started. The test runs alone, since each start of serve
// makes the whole process ignore SIGHUP.
func TestThreeWordsKeepAConflictOpen(t *testing.T) {
	const rule = "pay* json:id enforce"
	broker := clitest.Broker(t, "payments", "payouts", "other")
	job := clitest.Producer(t, clitest.GateBefore(t, broker, "IDEMPOTENCY_KEYS="+rule))
	tools := func() {
		clitest.SetWithPorts(t, "UPSTREAM_BROKERS="+broker, "IDEMPOTENCY_KEYS="+rule, "IDEMPOTENCY_KEYS_FILE=")
	}
	first := clitest.Payment("a", "1", 5, 0)
	for _, topic := range []string{"payments", "payouts"} {
		clitest.Produce(t, job, topic, first)
		clitest.Produce(t, job, topic, first)
	}
	tools()
	clitest.Expect(t, "find --topic payments --id a", 0, "a: 1 stored, 0 kept as a conflict\n", "a skipped repeat does not show", "!0 skipped")
	clitest.Expect(t, "restore --topic payments --conflicts", 0, "Nothing to put back")
	clitest.Expect(t, "restore --topic payments --by json:account --dry-run", 2, "has only conflicts")

	for _, topic := range []string{"payments", "payouts"} {
		clitest.Produce(t, job, topic, clitest.Payment("a", "1", 6, 0))
	}
	file := clitest.FileWith(t, rule)
	pod := startWatchedBefore(t, broker, "IDEMPOTENCY_KEYS_FILE="+file)
	for _, options := range []string{"", " conflict=reject", " dead-letter=other"} { // no option but conflict=drop ends the alarm
		rewrite(t, file, rule+options)
		pod.hangUp()
		wait.Until(t, "two are open with the options"+options, func() bool {
			state := pod.state()
			letters := state.Rules[0].DeadLetters
			hasOptions := (state.Rules[0].Conflict == "reject") == strings.Contains(options, "reject")
			return hasOptions && letters != nil && letters.OpenConflicts != nil && *letters.OpenConflicts == 2 &&
				len(letters.Restore) == 2 && state.Verdict.Level == notice.MayBeLost
		})
	}

	clitest.Set(t, "IDEMPOTENCY_KEYS="+rule+" dead-letter=other", "IDEMPOTENCY_KEYS_FILE=")
	const hint = "again with --dead-letter oncegate-conflicts.PAYMENTS"
	clitest.Expect(t, "find --topic payments --id a", 2, hint)
	clitest.Expect(t, "restore --topic payments --conflicts --dry-run", 2, hint)
	clitest.Expect(t, "find --topic payments --id a --dead-letter oncegate-conflicts.PAYMENTS", 0, "1 missing")

	tools()
	clitest.Expect(t, "check kafka --strict", 1, "open conflicts of pay*: 1", "oncegate conflicts --topic payouts")
	clitest.Expect(t, "find --topic payments --id a", 0, "a: 1 stored, 1 kept as a conflict, 1 missing\n")
	clitest.Expect(t, "restore --topic payments --conflicts", 2, "1 differs in json:amount, json:sent\n", "--letter 0/0 --dry-run")
	clitest.Expect(t, "restore --topic payments --conflicts --id a", 0, "put back into payments: 1\n", "open conflicts of payments: 0")
	clitest.Expect(t, "restore --topic payouts --letter 0/0 --dismiss", 0, "open conflicts of payouts: 0")
	clitest.Expect(t, "check kafka --strict", 0, "Ready")
	clitest.ExpectRecords(t, broker, "payments", 2)
}

// A rule with content has no conflicts of its own, but nobody has decided those from before it. The test runs alone, too.
func TestContentInTheIDEndsNoAlarm(t *testing.T) {
	for _, options := range []string{"", " dead-letter=skipped"} {
		before, after := "payments json:id enforce"+options, "payments json:id+content enforce window=1d"+options
		broker := clitest.Broker(t, "payments", "skipped")
		job := clitest.Producer(t, clitest.GateBefore(t, broker, "IDEMPOTENCY_KEYS="+before))
		for _, id := range []string{"a", "b", "c", "d"} {
			clitest.Produce(t, job, "payments", clitest.Payment(id, "1", 5, 0))
			clitest.Produce(t, job, "payments", clitest.Payment(id, "1", 6, 0))
		}
		clitest.SetWithPorts(t, "UPSTREAM_BROKERS="+broker, "IDEMPOTENCY_KEYS="+before, "IDEMPOTENCY_KEYS_FILE=")
		clitest.Expect(t, "restore --topic payments --letter 0/3 --dismiss", 0, "open conflicts of payments: 3")

		pod := startWatchedBefore(t, broker, "IDEMPOTENCY_KEYS_FILE="+clitest.FileWith(t, after), "IDEMPOTENCY_KEYS=")
		wait.Until(t, "the page shows three open conflicts", func() bool {
			state := pod.state()
			letters := state.Rules[0].DeadLetters
			return letters != nil && letters.OpenConflicts != nil && *letters.OpenConflicts == 3 &&
				len(letters.Restore) == 1 && state.Verdict.Level == notice.MayBeLost
		})

		clitest.SetWithPorts(t, "UPSTREAM_BROKERS="+broker, "IDEMPOTENCY_KEYS="+after, "IDEMPOTENCY_KEYS_FILE=")
		clitest.Expect(t, "check kafka --strict", 1, "open conflicts of payments: 3", "oncegate conflicts --topic payments")
		clitest.Expect(t, "find --topic payments --id a", 0, "1 may never have been stored", "dead letter 0/0 needs a decision", "!compare=")
		clitest.Expect(t, "conflicts --topic payments", 1, "open conflicts of payments: 3")
		clitest.Expect(t, "restore --topic payments --conflicts --dry-run", 1, "--letter 0/0", "--letter 0/1", "--letter 0/2", "!--letter 0/3", "!compare=")
		clitest.Expect(t, "restore --topic payments --letter 0/0 --dismiss", 0, "open conflicts of payments: 2")
		clitest.Expect(t, "restore --topic payments --letter 0/1", 0, "open conflicts of payments: 1")
		clitest.Expect(t, "restore --topic payments --by json:id+content --id c", 0, "put back into payments: 1\n", "open conflicts of payments: 0")
		clitest.Expect(t, "check kafka --strict", 0, "Ready")
		clitest.ExpectRecords(t, broker, "payments", 6)
	}
}

// refusingCreations returns a broker that refuses to create topics while refuses is set.
func refusingCreations(t *testing.T) (addr string, refuses *atomic.Bool) {
	broker, refuses := fake.Start(t, kfake.NumBrokers(1), kfake.SeedTopics(1, "orders")), new(atomic.Bool)
	refuses.Store(true)
	broker.ControlKey(int16(kmsg.CreateTopics), func(raw kmsg.Request) (kmsg.Response, error, bool) {
		broker.KeepControl()
		resp := raw.ResponseKind().(*kmsg.CreateTopicsResponse)
		for _, topic := range raw.(*kmsg.CreateTopicsRequest).Topics {
			resp.Topics = append(resp.Topics, kmsg.CreateTopicsResponseTopic{Topic: topic.Topic, ErrorCode: wire.TopicAuthorizationFailed})
		}
		return resp, nil, refuses.Load()
	})
	return broker.ListenAddrs()[0], refuses
}

func awaitStall(t *testing.T) {
	t.Helper()
	wait.Until(t, "the startup probe names the topic", func() bool {
		var answer strings.Builder
		if clitest.Run(t, []string{"check", "--startup"}, io.Discard, &answer) == 0 {
			t.Fatal("the startup probe has succeeded")
		}
		return strings.Contains(answer.String(), "may not create the topic oncegate-conflicts.ORDERS")
	})
}

func TestUsersLearnEarlyThatConflictsCantBeKept(t *testing.T) {
	t.Parallel()
	broker, _ := refusingCreations(t)
	for rule, stalls := range map[string]bool{
		"ord* json:id enforce":                   true,
		"orders json:id enforce compare=json:a":  true,
		"orders json:id enforce conflict=reject": false,
		"orders json:id enforce conflict=drop":   false,
		"orders json:id+content enforce":         false,
		"orders json:id observe":                 false,
	} {
		settings := []string{"UPSTREAM_BROKERS=" + broker, "IDEMPOTENCY_KEYS=" + rule}
		clitest.SetWithPorts(t, settings...)
		if r := checkJSON(t); r.Ready == stalls || strings.Contains(r.String(), "--topic oncegate-conflicts.ORDERS --operation Create") != stalls {
			t.Errorf("%s:\n%s", rule, &r)
		}
		whileRunning(t, func() {
			if !stalls {
				awaitStartup(t, "")
				wait.Until(t, "the strict check passes", func() bool { return probe(t, "check", "--strict") == 0 })
				return
			}
			awaitStall(t)
			clitest.Expect(t, "check --strict", 1, "may not create the topic oncegate-conflicts.ORDERS")
			wait.Until(t, "nothing else is blocked", func() bool { return probe(t, "check") == 0 })
		}, settings...)
	}
}

// withRights returns the address of a broker that lists some rights on the topic orders, and on that for its conflicts.
func withRights(t *testing.T, orders, skipped int32) string {
	broker := fake.Start(t, kfake.NumBrokers(1), kfake.SeedTopics(1, "orders"))
	host, port, _ := net.SplitHostPort(broker.ListenAddrs()[0])
	number, _ := strconv.Atoi(port)
	broker.ControlKey(int16(kmsg.Metadata), func(raw kmsg.Request) (kmsg.Response, error, bool) {
		broker.KeepControl()
		const describe = 1 << kmsg.ACLOperationDescribe
		resp := raw.ResponseKind().(*kmsg.MetadataResponse)
		resp.Brokers = []kmsg.MetadataResponseBroker{{Host: host, Port: int32(number)}}
		resp.Topics = []kmsg.MetadataResponseTopic{
			{Topic: new("orders"), AuthorizedOperations: describe | orders},
			{Topic: new("oncegate-conflicts.ORDERS"), AuthorizedOperations: describe | skipped},
		}
		return resp, nil, raw.(*kmsg.MetadataRequest).IncludeTopicAuthorizedOperations
	})
	return broker.ListenAddrs()[0]
}

// A pattern may match a topic that Oncegate's user only reads. It needs no rights for the conflicts of that one.
func TestTheRightsThatStallARollout(t *testing.T) {
	t.Parallel()
	const read, write = 1 << kmsg.ACLOperationRead, 1 << kmsg.ACLOperationWrite
	for _, c := range []struct {
		orders, skipped int32
		says            string
	}{
		{read, 0, ""},
		{read | write, 0, "may not write to the topic oncegate-conflicts.ORDERS"},
		{read | write, read | write, "may not read the settings of the topic oncegate-conflicts.ORDERS"},
	} {
		whileRunning(t, func() {
			wait.Until(t, "the startup probe says: "+c.says, func() bool {
				var answer strings.Builder
				hasStarted := clitest.Run(t, []string{"check", "--startup"}, io.Discard, &answer) == 0
				return hasStarted == (c.says == "") && strings.Contains(answer.String(), c.says)
			})
		}, "UPSTREAM_BROKERS="+withRights(t, c.orders, c.skipped), "IDEMPOTENCY_KEYS=ord* json:id enforce")
	}
}

func TestARolloutGoesOnOnceConflictsCanBeKept_Slow(t *testing.T) {
	tier.SkipUnlessNamed(t)
	broker, refuses := refusingCreations(t)
	whileRunning(t, func() {
		awaitStall(t)
		refuses.Store(false)
		awaitStartup(t, "")
	}, "UPSTREAM_BROKERS="+broker, "IDEMPOTENCY_KEYS=orders json:id enforce")
}

func TestClientsThatLogInThemselvesAreToldOfRefusals(t *testing.T) {
	t.Parallel()
	broker, _ := clitest.Cluster(t, kfake.EnableSASL())
	pod := startWatchedBefore(t, broker.ListenAddrs()[0], "IDEMPOTENCY_KEYS=orders json:id enforce")
	awaitStartup(t, "")
	wait.Until(t, "it says so", func() bool { return strings.Contains(pod.notices(), notice.ConflictsCannotBeKept.Text) })
}
