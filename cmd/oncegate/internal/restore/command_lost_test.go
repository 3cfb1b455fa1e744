package restore_test

import (
	"bytes"
	"fmt"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/cmd/oncegate/internal/clitest"
	"github.com/oncegate/oncegate/test/kit/audited"
	"github.com/oncegate/oncegate/test/kit/fake"
)

// wentBack stores the payments a, b and c, and repeats them. It returns another broker with their dead letters, whose
// topic has only a. The commands get its address.
func wentBack(t *testing.T, at time.Duration) (*kfake.Cluster, *kgo.Client) {
	broker, send := clitest.RuledPayments(t, clitest.PaymentsRule)
	for range 2 {
		send(clitest.Payment("a", "1", 5, at), clitest.Payment("b", "2", 5, at), clitest.Payment("c", "3", 5, at))
	}
	restored := fake.Start(t, kfake.SeedTopics(1, "payments", "left-out"))
	direct, letters := audited.Client(t, restored), clitest.Producer(t, broker, kgo.ConsumeTopics("left-out"))
	clitest.Produce(t, direct, "payments", clitest.Payment("a", "1", 5, at))
	for range 3 {
		audited.Produce(t, direct, letters.PollRecords(t.Context(), 1).Records()...)
	}
	clitest.Set(t, "UPSTREAM_BROKERS="+restored.ListenAddrs()[0])
	return restored, direct
}

func TestTheToolsKnowALogThatWentBack(t *testing.T) {
	t.Parallel()
	for _, at := range []time.Duration{0, clitest.LastWeek} {
		_, direct := wentBack(t, at)
		clitest.Produce(t, direct, "payments", clitest.Payment("new", "4", 5, 0)) // where b was
		clitest.Expect(t, clitest.FindPayments+"--id a", 0, "a: 1 stored", "!lost")
		clitest.Expect(t, clitest.FindPayments+"--id b --id c", 0, "b: Kafka has lost the original", "c: Kafka has lost", "--by json:id --since", "!too old", "!deleted")
		if at == 0 {
			clitest.Expect(t, "check kafka", 0, "Messages may be missing", "created again: 2", "--by json:id --since")
		} else {
			clitest.Expect(t, clitest.RestorePayments+"--by json:id", 1, "into payments: 0\n", "!too old")
		}
		advice := clitest.Advice(clitest.Expect(t, clitest.RestorePayments+"--conflicts --dry-run", 1, "2 dead letters have no original", "!too old"))[0]
		clitest.Expect(t, advice, 0, "into payments: 2\n", "Only if your consumers lack", "!warning")
		for _, want := range []string{"into payments: 2\n", "into payments: 0\n"} {
			clitest.Expect(t, advice[:len(advice)-len("--dry-run\n")], 0, want)
		}
		clitest.Expect(t, "check kafka", 0, "!missing")
		clitest.Expect(t, clitest.FindPayments+"--id b --id c", 0, "b: 1 stored", "c: 1 stored")
	}
}

func TestACopyInATransactionCountsOnlyOnceItIsCommitted(t *testing.T) {
	t.Parallel()
	broker, _ := wentBack(t, 0)
	client := audited.Client(t, broker, kgo.TransactionalID("pay"))
	if err := client.BeginTransaction(); err != nil {
		t.Fatal(err)
	}
	clitest.Produce(t, client, "payments", clitest.Payment("c", "3", 5, 0))
	for _, state := range []string{"open", "aborted"} {
		clitest.Expect(t, clitest.FindPayments+"--id c", 0, "0 stored", "its transaction is "+state)
		clitest.Expect(t, clitest.RestorePayments+"--by json:id --id c --dry-run", 0, "into payments: 1\n")
		if err := client.EndTransaction(t.Context(), kgo.TryAbort); err != nil {
			t.Fatal(err)
		}
	}
}

func TestRestoreMustKnowWhetherATopicIsCompacted(t *testing.T) {
	t.Parallel()
	broker, _ := wentBack(t, 0)
	broker.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.DescribeConfigs}, Err: kerr.TopicAuthorizationFailed, Count: -1})
	clitest.Expect(t, clitest.RestorePayments+"--by json:id", 2, "DESCRIBE_CONFIGS", "!put back")
}

func TestFindOutwaitsOneUnknownError(t *testing.T) {
	t.Parallel()
	broker, _ := wentBack(t, 0)
	fault := broker.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.Fetch}, Err: kerr.UnknownServerError})
	clitest.Expect(t, clitest.FindPayments+"--id a", 0, "a: 1 stored, 1 skipped")
	if fault.Hits() != 1 {
		t.Error("no Fetch has failed")
	}
}

func TestTheToolsNameWhatMarksARepeat(t *testing.T) {
	t.Parallel()
	_, send := clitest.RuledPayments(t, clitest.PaymentsRule)
	attempt := func(id, round int, at time.Duration) kgo.Record {
		r := clitest.Payment(fmt.Sprint("p", id), "1", 5, at)
		r.Value = bytes.Replace(r.Value, []byte("{"), fmt.Appendf(nil, `{"meta":{"round":%d},"by":{"user%c":%[1]d},`, round, 'a'+id), 1)
		r.Headers = []kgo.RecordHeader{{Key: "x-round", Value: fmt.Append(nil, round)}, {Key: "traceparent", Value: fmt.Append(nil, at)}}
		return r
	}
	for id := range 6 {
		send(attempt(id, 0, 0))
	}
	send(attempt(0, 0, 1))
	clitest.Expect(t, clitest.FindPayments+"--id p0", 0, "repeat of 0/0\n", "!differs")
	clitest.Expect(t, "check kafka", 0, "!differ")
	send(attempt(1, 1, 2))
	const signs = " in header:x-round, json:by, json:meta.round"
	clitest.Expect(t, clitest.FindPayments+"--id p1", 0, "differs"+signs, "compare=")
	clitest.Expect(t, "check kafka", 0, "of 2 skipped repeats", "1 differ"+signs)

	// The remedy gives the letter another id than its original has. That is no loss of Kafka's.
	clitest.Set(t, "IDEMPOTENCY_DELIVERY_HEADERS=x-round")
	clitest.Expect(t, "check kafka", 0, "!gone back")
	clitest.Expect(t, clitest.RestorePayments+"--by json:id --dry-run", 0, "into payments: 1\n", "!lost")
}

// After a log has gone back, a rule without dead-letter= keeps repeats in Oncegate's own topic. Kafka has lost b.
func TestALossIsRepairedFromOncegatesOwnTopic(t *testing.T) {
	t.Parallel()
	const own = "oncegate-conflicts.PAYMENTS"
	broker := clitest.Broker(t, "payments", own)
	clitest.SetWithPorts(t, "UPSTREAM_BROKERS="+broker, "IDEMPOTENCY_KEYS=payments json:id enforce")
	direct, a, b := clitest.Producer(t, broker), clitest.Payment("a", "1", 5, 0), clitest.Payment("b", "2", 5, 0)
	clitest.Produce(t, direct, "payments", a)
	clitest.Produce(t, direct, own, clitest.LetterOf(a, 0, false), clitest.LetterOf(b, 1, false))
	for _, want := range []string{"into payments: 1\n", "into payments: 0\n"} {
		clitest.Expect(t, clitest.RestorePayments+"--by json:id --since 2h", 0, want)
	}
}
