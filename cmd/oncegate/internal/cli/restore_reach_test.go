package cli

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/test/kit/fake"
)

// longTopic is a topic of two partitions, whose fetches are watched. Its rule has a window of a day.
type longTopic struct {
	*testing.T
	broker *kfake.Cluster
	direct *kgo.Client

	mu       sync.Mutex
	fetched  [][2]int64 // partition and offset
	isDenied bool
}

// oldPayments is how many payments from three weeks ago each partition of a longTopic has.
const oldPayments = 2000

// newLongTopic puts some payments before the old ones.
func newLongTopic(t *testing.T, first ...kgo.Record) *longTopic {
	l := &longTopic{T: t, broker: fake.Start(t, kfake.NumBrokers(1), kfake.SeedTopics(2, "payments"), kfake.SeedTopics(1, "left-out"))}
	checkWith(t, "UPSTREAM_BROKERS="+l.broker.ListenAddrs()[0], "IDEMPOTENCY_KEYS="+paymentsRule)
	l.direct = auditProducer(t, l.broker.ListenAddrs()[0], kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerBatchMaxBytes(8000))
	l.store(first...)
	for partition := range int32(2) {
		l.store(inPartition(partition, manyPayments(fmt.Sprint("old", partition), oldPayments, 3*lastWeek)...)...)
	}
	id := l.broker.TopicInfo("payments").TopicID
	l.broker.ControlKey(int16(kmsg.Fetch), func(r kmsg.Request) (kmsg.Response, error, bool) {
		l.broker.KeepControl()
		l.mu.Lock()
		defer l.mu.Unlock()
		req := r.(*kmsg.FetchRequest)
		if len(req.Topics) != 1 || req.Topics[0].TopicID != id && req.Topics[0].Topic != "payments" {
			return nil, nil, false
		}
		for _, p := range req.Topics[0].Partitions {
			l.fetched = append(l.fetched, [2]int64{int64(p.Partition), p.FetchOffset})
		}
		refusal := req.ResponseKind().(*kmsg.FetchResponse)
		refusal.ErrorCode = kerr.TopicAuthorizationFailed.Code
		return refusal, nil, l.isDenied
	})
	return l
}

func manyPayments(prefix string, count int, second time.Duration) (all []kgo.Record) {
	for i := range count {
		all = append(all, sentPayment(fmt.Sprint(prefix, "-", i), "1", 5, second))
	}
	return all
}

func inPartition(partition int32, all ...kgo.Record) []kgo.Record {
	for i := range all {
		all[i].Partition = partition
	}
	return all
}

func (l *longTopic) store(all ...kgo.Record) { produceForAudit(l.T, l.direct, "payments", all...) }
func (l *longTopic) skip(all ...kgo.Record)  { produceForAudit(l.T, l.direct, "left-out", all...) }

// run runs a command. It returns the lowest offset that this has fetched, and whether it has fetched one twice.
func (l *longTopic) run(line string, code int, texts ...string) (lowest int64, isRepeated bool) {
	l.Helper()
	expectCommand(l.T, line, code, texts...)
	l.mu.Lock()
	defer l.mu.Unlock()
	lowest = 1 << 62
	for i, at := range l.fetched {
		lowest = min(lowest, at[1])
		isRepeated = isRepeated || slices.Contains(l.fetched[:i], at)
	}
	l.fetched = nil
	return lowest, isRepeated
}

func TestToolsReadOnlyWhatARecentConflictNeeds(t *testing.T) {
	l := newLongTopic(t)
	l.skip(letterOf(sentPayment("old0-7", "1", 5, 3*lastWeek), 7, false))
	l.store(sentPayment("a", "1", 5, 0))
	l.store(inPartition(1, sentPayment("again", "1", 99, 2))...)
	l.skip(letterOf(sentPayment("a", "1", 99, 1), oldPayments, true))
	for _, c := range []struct {
		line string
		says []string
	}{
		{findPayments + "--id a --since 2h", []string{"1 stored, 1 skipped, 1 missing", "Later messages with equal compared parts: 1"}},
		{listConflicts + " --since 2h", []string{"stored at 0/2000", "Later messages with equal compared parts: 1", "!may be gone", "not selected by --id or --since: 1\n"}},
		{restoreLetter + "0/1 --dry-run", []string{"stored at 0/2000", "would be put back into payments: 1"}},
		{restoreLetter + "0/1 --dismiss", []string{"open conflicts of payments: 0", "!Not read"}},
		{restoreLetter + "0/1 --reopen", []string{"open conflicts of payments: 1", "!Not read"}},
	} {
		if lowest, isRepeated := l.run(c.line, 0, c.says...); lowest < oldPayments-1 || isRepeated {
			t.Errorf("%s has read from offset %d; twice: %t", c.line, lowest, isRepeated)
		}
	}
	for _, line := range []string{restoreLetter + "0/1", restorePayments + "--by json:id --dry-run --since 2h", listConflicts} {
		if lowest, isRepeated := l.run(line, 0, "put back into payments: ", "!Not read"); lowest != 0 || isRepeated {
			t.Errorf("%s has read from offset %d; twice: %t", line, lowest, isRepeated)
		}
	}
	if lowest, _ := l.run(restoreLetter+"0/1", 0, "is in the topic already"); lowest < oldPayments-1 {
		t.Errorf("with nothing to put back, it has read from offset %d", lowest)
	}
}

// withReusedID has a payment from three weeks ago. Its id was then given to another one, and now it is replayed. Nothing in its
// letter leads to the first copy.
func withReusedID(t *testing.T) *longTopic {
	l := newLongTopic(t, sentPayment("a", "1", 99, 3*lastWeek))
	l.store(sentPayment("a", "1", 5, 0))
	l.skip(letterOf(sentPayment("a", "1", 99, 1), oldPayments+1, true))
	return l
}

func TestARealRunFindsAnEqualMessageOfAnyAge(t *testing.T) {
	for _, args := range []string{"--letter 0/0", "--letter 0/0-9", "--conflicts", "--conflicts --id a", "--conflicts --since 2h", "--by json:amount", "--close-stored"} {
		t.Run(args, func(t *testing.T) {
			l := withReusedID(t)
			l.run(restorePayments+args, 0, "closed, since the topic had them already: 1\n", "open conflicts of payments: 0\n", "!Not read")
			expectRecords(t, l.broker.ListenAddrs()[0], "payments", 2*oldPayments+2)
		})
	}
}

func TestADryRunSaysWhatItHasNotRead(t *testing.T) {
	l := withReusedID(t)
	for _, args := range []string{"--letter 0/0", "--conflicts", "--close-stored"} {
		lowest, _ := l.run(restorePayments+args+" --dry-run", 0, "Not read: the oldest 3999 messages of payments, from before 2", "A real run reads them")
		if lowest < oldPayments-1 {
			t.Errorf("%s has read from offset %d", args, lowest)
		}
	}
}

func TestAnOldOpenConflictDoesNotSlowDownAnotherDecision(t *testing.T) {
	l := newLongTopic(t)
	l.store(sentPayment("a", "1", 5, 0), sentPayment("a", "1", 88, 2))
	l.skip(letterOf(sentPayment("old0-7", "1", 99, 3*lastWeek), 7, true))
	l.skip(letterOf(sentPayment("a", "1", 99, 1), oldPayments, true), letterOf(sentPayment("a", "1", 88, 2), oldPayments, true))
	if lowest, _ := l.run(restoreLetter+"0/1 --dismiss", 0, "the topic had them already: 1", "open conflicts of payments: 1"); lowest < oldPayments-1 {
		t.Errorf("it has read from offset %d", lowest)
	}
}

// A copy that was put back keeps its timestamp, and may lie in another partition than its original. Each of these signs must make
// even a dry run read far enough to see it.
func TestACopyThatWasPutBackIsFoundHoweverOldItIs(t *testing.T) {
	oldCopy, retry := sentPayment("a", "1", 99, 3*lastWeek), sentPayment("a", "1", 99, 1)
	for name, prepare := range map[string]func(*longTopic){
		"an earlier letter of the conflict": func(l *longTopic) {
			l.store(sentPayment("a", "1", 5, 0))
			l.skip(letterOf(retry, oldPayments, true), letterOf(oldCopy, oldPayments, true))
		},
		"an earlier letter without a mark": func(l *longTopic) {
			l.store(sentPayment("a", "1", 5, 0))
			l.skip(letterOf(retry, oldPayments, true), letterOf(oldCopy, oldPayments, false))
		},
		"an original with an old timestamp": func(l *longTopic) {
			l.store(sentPayment("a", "1", 5, 3*lastWeek))
			l.skip(letterOf(retry, oldPayments, true))
		},
		"an original that is not found": func(l *longTopic) {
			l.store(sentPayment("other", "1", 5, 0))
			l.skip(letterOf(retry, oldPayments, true))
		},
		"a decision that calls it stored": func(l *longTopic) {
			l.store(sentPayment("a", "1", 5, 0))
			l.skip(letterOf(retry, oldPayments, true), storedDecision(retry, oldPayments))
		},
	} {
		t.Run(name, func(t *testing.T) {
			l := newLongTopic(t, inPartition(1, oldCopy)...)
			prepare(l)
			l.run(restoreLetter+"0/0 --dry-run", 0, "is in the topic already", "put back into payments: 0")
			l.run(restoreLetter+"0/0", 0, "is in the topic already", "put back into payments: 0")
			l.run(findPayments+"--id a --since 2h", 0, "stored at 1/0", "!missing")
		})
	}
}

// storedDecision returns the decision about the letter at 0/0.
func storedDecision(r kgo.Record, first int) kgo.Record {
	r = letterOf(r, first, true)
	for i := range r.Headers {
		r.Headers[i].Key = strings.Replace(r.Headers[i].Key, "left-out", "decided", 1)
	}
	for _, h := range [][2]string{{"-letter", "0"}, {"-identity", "json:id"}, {"-compare", "json:account+json:amount"}, {"-inferred", "false"}, {"", "stored"}} {
		r.Headers = append(r.Headers, kgo.RecordHeader{Key: "oncegate-decision" + h[0], Value: []byte(h[1])})
	}
	return r
}

// replay stores recent payments, and skips each once more. The letter of the last one has another amount, but no mark.
func (l *longTopic) replay(count int) {
	all := manyPayments("new", count, 0)
	l.store(all...)
	all[count-1] = sentPayment(fmt.Sprint("new-", count-1), "1", 99, 1)
	for i := range all {
		first := oldPayments + i
		if i%3 == 1 { // it was sent together with its original
			first = -1
		}
		all[i] = letterOf(all[i], first, false)
	}
	l.skip(all...)
}

// Beyond the first 20,000, the letters go through a sieve.
func TestAnUnmarkedConflictIsFoundAmongManyRepeats(t *testing.T) {
	l := newLongTopic(t)
	l.replay(21_000)
	l.run(listConflicts, 0, "stored at 0/22999", "dead letter 0/20999", "would be put back into payments: 1\n", "equal a message with their id: 20999\n")
	l.run(restoreLetter+"0/0-30000", 0, "put back into payments: 1\n", "no conflicts: 20999\n")
	l.run(listConflicts, 0, "would be put back into payments: 0\n", "equal a message with their id: 21000\n")
}

// The Oncegate that could not compare it has gone, and its warning with it.
func TestAStrictCheckComparesAllUnmarkedLetters(t *testing.T) {
	l := newLongTopic(t)
	l.replay(3)
	l.store(inPartition(1, manyPayments("many", 100_001, 0)...)...)
	l.run("check kafka", 0, "were not compared with payments", "--strict compares all")
	l.run("check kafka --strict", 1, "Messages may be missing", "that are not in payments: 1, at 0/2")
	l.run(restoreLetter+"0/2 --dismiss", 0, "dismissed")
	l.run("check kafka --strict", 0, "!not compared")

	l.mu.Lock()
	l.isDenied = true
	l.mu.Unlock()
	l.run("check kafka --strict", 1, "the recent dead letters were not compared with payments")
}

func TestAFloodOfConflictsBeginsWithThePartsThatDiffer(t *testing.T) {
	l := newLongTopic(t)
	t.Setenv("IDEMPOTENCY_KEYS", "payments json:id enforce compare=json:amount+json:sent dead-letter=left-out")
	l.store(manyPayments("new", 1100, 0)...)
	again := manyPayments("new", 1100, 1)
	again[0] = sentPayment("new-0", "1", 99, 1)
	for i := range again {
		again[i] = letterOf(again[i], oldPayments+i, true)
	}
	l.skip(again...)
	const parts = "  1000 differ in json:sent\n  1 differ in json:amount\nIf a true repeat can differ in such a part, as in a time, remove it from compare="
	l.run(listConflicts, 0, "1100 conflicts need a decision", parts, "conflict: json:id new-0\n", "!new-1000", "into payments: 1100\n", "100 further conflicts", parts)
	l.run(listConflicts+" --id new-1099", 0, "conflict: json:id new-1099\n", "!differ in")
}

func TestADeadLetterTopicIsCheckedOnceForAllItsRules(t *testing.T) {
	l := newLongTopic(t)
	l.store(sentPayment("a", "1", 5, 0))
	l.skip(letterOf(sentPayment("a", "1", 5, 1), oldPayments, false))
	id := l.broker.TopicInfo("left-out").TopicID
	var fetches [2]int
	for run, rules := range []int{1, 10} {
		keys := paymentsRule
		for n := 1; n < rules; n++ {
			keys += fmt.Sprintf(";other%d json:id enforce dead-letter=left-out", n)
		}
		t.Setenv("IDEMPOTENCY_KEYS", keys)
		isOver := false
		l.broker.ControlKey(int16(kmsg.Fetch), func(r kmsg.Request) (kmsg.Response, error, bool) {
			l.mu.Lock()
			defer l.mu.Unlock()
			if req := r.(*kmsg.FetchRequest); !isOver && (req.Topics[0].TopicID == id || req.Topics[0].Topic == "left-out") {
				fetches[run]++
			}
			return nil, nil, false
		})
		l.run("check kafka --strict", 0)
		l.mu.Lock()
		isOver = true
		l.mu.Unlock()
	}
	if fetches[0] == 0 || fetches[1] != fetches[0] {
		t.Errorf("fetches of the dead letters with one rule and with ten: %v", fetches)
	}
}
