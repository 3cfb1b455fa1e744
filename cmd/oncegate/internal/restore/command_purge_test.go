package restore_test

import (
	"fmt"
	"io"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl/plain"

	"github.com/oncegate/oncegate/cmd/oncegate/internal/clitest"
	"github.com/oncegate/oncegate/internal/audit"
	"github.com/oncegate/oncegate/internal/ids/identity"
	"github.com/oncegate/oncegate/internal/skipped/deadletter"
	"github.com/oncegate/oncegate/test/kit/fake"
	"github.com/oncegate/oncegate/test/kit/redis"
	"github.com/oncegate/oncegate/test/kit/wait"
)

// This file is about oncegate conflicts --purge.

const purge = "conflicts --topic payments --purge"

// history has the originals a to f from last week, and writes the topics for conflicts by hand, so that their records can be old.
type history struct {
	*kfake.Cluster
	t      *testing.T
	broker string
	client *kgo.Client
}

func newHistory(t *testing.T, letters ...string) *history {
	k := fake.Start(t, kfake.SeedTopics(1, append(letters, "payments")...))
	h := &history{k, t, k.ListenAddrs()[0], clitest.Producer(t, k.ListenAddrs()[0])}
	clitest.SetWithPorts(t, "UPSTREAM_BROKERS="+h.broker, "IDEMPOTENCY_KEYS="+threeWords)
	for id := range strings.SplitSeq("abcdef", "") {
		clitest.Produce(t, h.client, "payments", payments(id, 5))
	}
	return h
}

var lastWeek = time.Now().Add(-7 * 24 * time.Hour).Truncate(time.Second)

func payments(id string, amount int) kgo.Record {
	r := paid(id, amount, 1)
	r.Timestamp = lastWeek
	return r
}

// write appends a record for each word: "a" is a conflict of last week, "a=" a repeat that was kept, "a:dismissed" a decision of
// last week, and "?" another program's message. With a "!" at its end, it is from now.
func (h *history) write(topic, words string) {
	for word := range strings.FieldsSeq(words) {
		word, isRecent := strings.CutSuffix(word, "!")
		word, isRepeat := strings.CutSuffix(word, "=")
		id, outcome, isDecision := strings.Cut(word, ":")
		r := clitest.LetterOf(payments(id, map[bool]int{true: 5, false: 6}[isRepeat]), int(id[0]-'a'), !isRepeat)
		if id == "?" {
			r = kgo.Record{Value: []byte("?"), Timestamp: lastWeek}
		} else if isDecision {
			r.Headers = decisionHeaders(r, deadletter.Outcome(outcome))
		}
		if isRecent {
			r.Timestamp = time.Now()
		}
		clitest.Produce(h.t, h.client, topic, r)
	}
}

func decisionHeaders(letter kgo.Record, outcome deadletter.Outcome) (all []kgo.RecordHeader) {
	var r identity.Record
	for _, h := range letter.Headers {
		r.Headers = append(r.Headers, identity.Header{Name: []byte(h.Key), Value: h.Value})
	}
	d := deadletter.Decision{Outcome: outcome, Identity: "json:id"}
	d.Letter, _ = deadletter.Unwrap(r)
	for _, h := range d.Message(0, lastWeek).Headers {
		all = append(all, kgo.RecordHeader{Key: string(h.Name), Value: h.Value})
	}
	return all
}

// start starts an Oncegate with the rule. From now on, the topics for conflicts are like those that it creates.
func (h *history) start(letters ...string) {
	setting := []kadm.AlterConfig{{Name: "message.timestamp.type", Value: new("LogAppendTime")}, {Name: "retention.ms", Value: new("-1")}}
	if _, err := kadm.NewClient(h.client).AlterTopicConfigs(h.t.Context(), setting, letters...); err != nil {
		h.t.Fatal(err)
	}
	clitest.StartProxy(h.t)
	awaitRule(h.t)
}

func awaitRule(t *testing.T) {
	wait.Until(t, "an Oncegate counts", func() bool {
		var out strings.Builder
		clitest.Run(t, strings.Fields(purge+" --dry-run"), io.Discard, &out)
		return !strings.Contains(out.String(), "no running Oncegate")
	})
}

// expect checks a topic's records, in the words of write, but without their times.
func (h *history) expect(topic, want string) {
	h.t.Helper()
	letters, err := audit.OpenTopic(h.t.Context(), h.client, topic, audit.Selection{})
	if err != nil {
		h.t.Fatal(err)
	}
	var got []string
	for e, err := range letters.Entries(h.t.Context()) {
		l, isLetter := deadletter.Unwrap(e.Record())
		switch d, isDecision := deadletter.UnwrapDecision(e.Record()); {
		case err != nil:
			h.t.Fatal(err)
		case isDecision:
			got = append(got, fmt.Sprintf("%c:%s", 'a'+d.FirstOffset, d.Outcome))
		case isLetter:
			got = append(got, fmt.Sprintf("%c%s", 'a'+l.FirstOffset, map[bool]string{false: "="}[l.IsFlagged]))
		default:
			got = append(got, string(e.Value))
		}
	}
	if strings.Join(got, " ") != want {
		h.t.Errorf("%s has %q, want %q", topic, got, want)
	}
}

// atDeletion calls f before the broker handles the first request that really deletes. An error of f is the response.
func (h *history) atDeletion(f func() *kerr.Error) {
	var hasCalled atomic.Bool
	h.ControlKey(int16(kmsg.DeleteRecords), func(r kmsg.Request) (kmsg.Response, error, bool) {
		h.KeepControl()
		req := r.(*kmsg.DeleteRecordsRequest)
		if req.Topics[0].Partitions[0].Offset == 0 || hasCalled.Swap(true) {
			return nil, nil, false
		}
		var refusal *kerr.Error
		h.SleepControl(func() { refusal = f() })
		if refusal == nil {
			return nil, nil, false
		}
		resp := req.ResponseKind().(*kmsg.DeleteRecordsResponse)
		resp.Topics = []kmsg.DeleteRecordsResponseTopic{{Topic: req.Topics[0].Topic, Partitions: []kmsg.DeleteRecordsResponseTopicPartition{{ErrorCode: refusal.Code}}}}
		return resp, nil, true
	})
}

func TestAPurgeErasesOnlyWhatIsDecided(t *testing.T) {
	t.Parallel()
	h := newHistory(t, current)
	const staying = "a ? c d c:dismissed e= d:dismissed d:reopened f f:dismissed f"
	h.write(current, "a b ? c b d b:dismissed c:dismissed! e= d:dismissed d:reopened f f:dismissed f!")
	h.start(current)
	clitest.Expect(t, purge+" --dry-run", 0, "would be erased from "+current+": 1", "would be written again, at new places: 11")
	clitest.ExpectRecords(t, h.broker, current, 14)
	clitest.Expect(t, purge, 0, "were erased from "+current+": 1", "open conflicts, which stay: 3", "still stop retries: 1\n",
		"can be erased after "+time.Now().UTC().Add(24*time.Hour).Format("2006"), "only copies of their messages: 1", "can't read them: 1")
	h.expect(current, staying)
	clitest.ExpectOpen(t, 3)
	clitest.Expect(t, "conflicts", 1, "  a  "+lastWeek.UTC().Format("2006-01-02T15:04:05.000Z")+"  dead letter 0/14  differs in json:amount")
	clitest.Expect(t, clitest.ListConflicts+" --since 1h", 0, "json:id f", "!json:id a", "!may be missing")

	clitest.Expect(t, purge, 0, "were erased from "+current+": 0", "!written again")
	clitest.Expect(t, clitest.RestoreLetter+"0/0", 2, "no dead letter of payments at 0/0")
	clitest.Expect(t, clitest.RestoreLetter+"0/14", 0, "put back into payments: 1\n", "open conflicts of payments: 2")
	clitest.Expect(t, "find --topic payments --id a --json", 0, "!oncegate-moved")
	clitest.ExpectRecords(t, h.broker, "payments", 7)
}

func TestAPurgeMovesNothingThatIsNotInItsWay(t *testing.T) {
	t.Parallel()
	h := newHistory(t, current)
	h.write(current, "a a:dismissed b")
	h.start(current)
	clitest.Expect(t, purge, 0, "were erased from "+current+": 1", "!written again")
	clitest.Expect(t, "conflicts", 1, "dead letter 0/2")
}

func TestAPurgeKeepsWhatWasPutBackAndIsLost(t *testing.T) {
	t.Parallel()
	h := newHistory(t, current)
	h.write(current, "a b a:stored b:stored")
	clitest.Produce(t, h.client, "payments", payments("b", 6))
	h.start(current)
	clitest.Expect(t, purge, 0, "were erased from "+current+": 1", "but the topic lacks them")
	h.expect(current, "a a:stored")
	clitest.Expect(t, clitest.RestoreLetter+"0/4", 0, "put back into payments: 1\n")
}

func TestAPurgeThatEndsEarlyLeavesEachConflictOnce(t *testing.T) {
	t.Parallel()
	h := newHistory(t, current)
	h.write(current, "a ? b c b:dismissed c:dismissed!")
	h.start(current)
	h.atDeletion(func() *kerr.Error { return kerr.PolicyViolation })
	clitest.Expect(t, purge, 2, "No undecided message is lost")
	h.expect(current, "a ? b c b:dismissed c:dismissed a ? c c:dismissed")
	clitest.ExpectOpen(t, 1)
	clitest.Expect(t, purge, 0, "written again, at new places: 4")
	h.expect(current, "a ? c c:dismissed")
	clitest.Expect(t, clitest.RestorePayments+"--conflicts --id a --id c", 0, "put back into payments: 1\n")
}

func TestWhatArrivesDuringAPurgeStays(t *testing.T) {
	t.Parallel()
	h := newHistory(t, current)
	h.write(current, "a b b:dismissed")
	h.start(current)
	h.atDeletion(func() *kerr.Error {
		h.write(current, "c!")
		clitest.Expect(t, clitest.RestoreLetter+"0/1 --reopen", 0, "open conflicts of payments: 3")
		return nil
	})
	clitest.Expect(t, purge, 0)
	h.expect(current, "a c b:reopened b")
	clitest.ExpectOpen(t, 3)
	clitest.Expect(t, clitest.RestorePayments+"--conflicts --id b", 0, "put back into payments: 1\n")
}

// The moved dismissal lies behind the decision that takes it back.
func TestAMovedDecisionKeepsItsOrder(t *testing.T) {
	t.Parallel()
	h := newHistory(t, current)
	h.write(current, "a b a:dismissed! b:dismissed")
	h.start(current)
	var hasReopened atomic.Bool
	h.ControlKey(int16(kmsg.DeleteRecords), func(kmsg.Request) (kmsg.Response, error, bool) { // the check of the right follows the plan
		if !hasReopened.Swap(true) {
			h.SleepControl(func() { clitest.Expect(t, clitest.RestoreLetter+"0/0 --reopen", 0) })
		}
		return nil, nil, false
	})
	clitest.Expect(t, purge, 0)
	h.expect(current, "a:reopened a a a:dismissed")
	clitest.ExpectOpen(t, 1)
	clitest.Expect(t, "conflicts", 1, "open conflicts: 1")
}

// A reader that has opened the topic before the purge must not take the deleted start for an empty topic.
func TestAPurgeGivesNoReaderAnAllClear(t *testing.T) {
	for line, want := range map[string]string{"conflicts": "deleted while it was read", "check kafka --strict": "could not be counted"} {
		t.Run(line, func(t *testing.T) {
			t.Parallel()
			h := newHistory(t, current)
			h.write(current, "a")
			var hasPurged atomic.Bool
			h.ControlKey(int16(kmsg.Fetch), func(r kmsg.Request) (kmsg.Response, error, bool) {
				h.KeepControl()
				fetch := r.(*kmsg.FetchRequest).Topics[0]
				isForLetters := fetch.Topic == current || fetch.TopicID == h.TopicInfo(current).TopicID
				if isForLetters && fetch.Partitions[0].FetchOffset == 0 && !hasPurged.Swap(true) {
					h.SleepControl(h.moveFirst)
				}
				return nil, nil, false
			})
			var out strings.Builder
			if code := clitest.Run(t, strings.Fields(line), &out, &out); code == 0 || !strings.Contains(out.String(), want) {
				t.Errorf("exit code %d:\n%s", code, &out)
			}
		})
	}
}

// The list opens the topic twice. Here a purge falls between the two.
func TestAPurgeBetweenTwoOpeningsHidesNoConflict(t *testing.T) {
	t.Parallel()
	h := newHistory(t, current)
	h.write(current, "a")
	var hasPurged atomic.Bool
	h.ControlKey(int16(kmsg.DescribeConfigs), func(kmsg.Request) (kmsg.Response, error, bool) { // the last request of an opening
		if !hasPurged.Swap(true) {
			h.SleepControl(h.moveFirst)
		}
		return nil, nil, false
	})
	clitest.Expect(t, "conflicts", 1, "dead letter 0/1")
}

// moveFirst does what a purge does if the topic has only the conflict a.
func (h *history) moveFirst() {
	h.write(current, "a")
	var before kadm.Offsets
	before.AddOffset(current, 0, 1, -1)
	if _, err := kadm.NewClient(h.client).DeleteRecords(h.t.Context(), before); err != nil {
		h.t.Error(err)
	}
}

func TestAPurgeKeepsEachRecordInItsTopic(t *testing.T) {
	t.Parallel()
	h := newHistory(t, former, current)
	h.write(former, "a b b:dismissed")
	h.write(current, "b c d d:dismissed")
	h.start(former, current)
	clitest.Expect(t, purge, 0, "and "+current+": 2")
	h.expect(former, "a")
	h.expect(current, "c")
	// Only the former topic has this place now, but it was that of a decision in the other.
	clitest.Expect(t, clitest.RestoreLetter+"0/3", 2, "two topics have the place 0/3")
	clitest.ExpectOpen(t, 2)
}

func TestAPurgeNeedsTheRuleOfARunningOncegate(t *testing.T) {
	t.Parallel()
	h := newHistory(t, current)
	h.write(current, "a a:dismissed")
	clitest.Expect(t, purge, 2, "none answers at ADMIN_ADDRESS", "nothing was changed")
	store := "IDEMPOTENCY_STORE=redis://" + redis.Start(t).Addr
	clitest.Set(t, store)
	clitest.Expect(t, purge, 2, "IDEMPOTENCY_STORE shows none")
	clitest.GateBefore(t, h.broker, store, "IDEMPOTENCY_KEYS=orders json:id enforce; pay* json:id enforce")
	awaitRule(t)
	for _, option := range []string{"ignore=json:amount", "window=1h", "compare=json:attempt"} {
		clitest.Set(t, "IDEMPOTENCY_KEYS="+threeWords+" "+option)
		clitest.Expect(t, purge, 2, "no running Oncegate is known to have this rule")
	}
	clitest.Set(t, "IDEMPOTENCY_KEYS="+threeWords+" dead-letter=left-out")
	clitest.Expect(t, purge, 2, "left-out is yours")
	h.expect(current, "a a:dismissed")
	clitest.Expect(t, purge+" --dead-letter "+current, 0)
	h.expect(current, "")
}

func TestAPurgeChecksItsRightFirst(t *testing.T) {
	t.Parallel()
	usual := []kmsg.ACLOperation{kmsg.ACLOperationRead, kmsg.ACLOperationWrite, kmsg.ACLOperationDescribeConfigs}
	k := asUser(t, map[string][]kmsg.ACLOperation{"payments": usual, current: usual})
	h := &history{k, t, k.ListenAddrs()[0], clitest.Producer(t, k.ListenAddrs()[0], kgo.SASL(plain.Auth{User: "bob", Pass: "private"}.AsMechanism()))}
	h.write(current, "a b b:dismissed")
	clitest.StartProxy(t)
	awaitRule(t)
	for _, line := range []string{purge + " --dry-run", purge} {
		clitest.Expect(t, line, 2, "give it DELETE", "nothing was changed")
	}
	h.expect(current, "a b b:dismissed")
}
