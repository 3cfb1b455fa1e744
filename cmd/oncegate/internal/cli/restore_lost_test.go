package cli

import (
	"bytes"
	"fmt"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/test/kit/audited"
	"github.com/oncegate/oncegate/test/kit/fake"
)

// wentBack stores the payments a, b and c, and repeats them. It returns another broker with their dead letters, whose
// topic has only a. The commands get its address.
func wentBack(t *testing.T, at time.Duration) (*kfake.Cluster, *kgo.Client) {
	broker, send := ruledPayments(t, paymentsRule)
	for range 2 {
		send(sentPayment("a", "1", 5, at), sentPayment("b", "2", 5, at), sentPayment("c", "3", 5, at))
	}
	restored := fake.Start(t, kfake.SeedTopics(1, "payments", "left-out"))
	direct, letters := audited.Client(t, restored), auditProducer(t, broker, kgo.ConsumeTopics("left-out"))
	produceForAudit(t, direct, "payments", sentPayment("a", "1", 5, at))
	for range 3 {
		audited.Produce(t, direct, letters.PollRecords(t.Context(), 1).Records()...)
	}
	t.Setenv("UPSTREAM_BROKERS", restored.ListenAddrs()[0])
	return restored, direct
}

func TestTheToolsKnowALogThatWentBack(t *testing.T) {
	for _, at := range []time.Duration{0, lastWeek} {
		_, direct := wentBack(t, at)
		produceForAudit(t, direct, "payments", sentPayment("new", "4", 5, 0)) // where b was
		expectCommand(t, findPayments+"--id a", 0, "a: 1 stored", "!lost")
		expectCommand(t, findPayments+"--id b --id c", 0, "b: Kafka has lost the original", "c: Kafka has lost", "--by json:id --since", "!too old", "!deleted")
		if at == 0 {
			expectCommand(t, "check kafka", 0, "Messages may be missing", "created again: 2", "--by json:id --since")
		} else {
			expectCommand(t, restorePayments+"--by json:id", 1, "into payments: 0\n", "!too old")
		}
		advice := advisedRestore.FindString(expectCommand(t, restorePayments+"--conflicts --dry-run", 1, "2 dead letters have no original", "!too old"))
		expectCommand(t, advice, 0, "into payments: 2\n", "Only if your consumers lack", "!warning")
		for _, want := range []string{"into payments: 2\n", "into payments: 0\n"} {
			expectCommand(t, advice[:len(advice)-len("--dry-run\n")], 0, want)
		}
		expectCommand(t, "check kafka", 0, "!missing")
		expectCommand(t, findPayments+"--id b --id c", 0, "b: 1 stored", "c: 1 stored")
	}
}

func TestACopyInATransactionCountsOnlyOnceItIsCommitted(t *testing.T) {
	broker, _ := wentBack(t, 0)
	client := audited.Client(t, broker, kgo.TransactionalID("pay"))
	if err := client.BeginTransaction(); err != nil {
		t.Fatal(err)
	}
	produceForAudit(t, client, "payments", sentPayment("c", "3", 5, 0))
	for _, state := range []string{"open", "aborted"} {
		expectCommand(t, findPayments+"--id c", 0, "0 stored", "its transaction is "+state)
		expectCommand(t, restorePayments+"--by json:id --id c --dry-run", 0, "into payments: 1\n")
		if err := client.EndTransaction(t.Context(), kgo.TryAbort); err != nil {
			t.Fatal(err)
		}
	}
}

func TestRestoreMustKnowWhetherATopicIsCompacted(t *testing.T) {
	broker, _ := wentBack(t, 0)
	broker.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.DescribeConfigs}, Err: kerr.TopicAuthorizationFailed, Count: -1})
	expectCommand(t, restorePayments+"--by json:id", 2, "DESCRIBE_CONFIGS", "!put back")
}

func TestFindOutwaitsOneUnknownError(t *testing.T) {
	broker, _ := wentBack(t, 0)
	fault := broker.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.Fetch}, Err: kerr.UnknownServerError})
	expectCommand(t, findPayments+"--id a", 0, "a: 1 stored, 1 skipped")
	if fault.Hits() != 1 {
		t.Error("no Fetch has failed")
	}
}

func TestTheToolsNameWhatMarksARepeat(t *testing.T) {
	_, send := ruledPayments(t, paymentsRule)
	attempt := func(id, round int, at time.Duration) kgo.Record {
		r := sentPayment(fmt.Sprint("p", id), "1", 5, at)
		r.Value = bytes.Replace(r.Value, []byte("{"), fmt.Appendf(nil, `{"meta":{"round":%d},"by":{"user%c":%[1]d},`, round, 'a'+id), 1)
		r.Headers = []kgo.RecordHeader{{Key: "x-round", Value: fmt.Append(nil, round)}, {Key: "traceparent", Value: fmt.Append(nil, at)}}
		return r
	}
	for id := range 6 {
		send(attempt(id, 0, 0))
	}
	send(attempt(0, 0, 1))
	expectCommand(t, findPayments+"--id p0", 0, "repeat of 0/0\n", "!differs")
	expectCommand(t, "check kafka", 0, "!differ")
	send(attempt(1, 1, 2))
	const marks = " in header:x-round, json:by, json:meta.round"
	expectCommand(t, findPayments+"--id p1", 0, "differs"+marks, "compare=")
	expectCommand(t, "check kafka", 0, "of 2 skipped repeats", "1 differ"+marks)

	// The remedy gives the letter another id than its original has. That is no loss of Kafka's.
	t.Setenv("IDEMPOTENCY_DELIVERY_HEADERS", "x-round")
	expectCommand(t, "check kafka", 0, "!gone back")
	expectCommand(t, restorePayments+"--by json:id --dry-run", 0, "into payments: 1\n", "!lost")
}
