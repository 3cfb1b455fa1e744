package restore_test

import (
	"fmt"
	"strings"
	"sync"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/cmd/oncegate/internal/clitest"
)

func TestToolsReadOnlyWhatARecentConflictNeeds(t *testing.T) {
	t.Parallel()
	l := clitest.NewLongTopic(t)
	l.SendLetters(clitest.LetterOf(clitest.Payment("old0-7", "1", 5, 3*clitest.LastWeek), 7, false))
	l.Store(clitest.Payment("a", "1", 5, 0))
	l.Store(clitest.InPartition(1, clitest.Payment("again", "1", 99, 2))...)
	l.SendLetters(clitest.LetterOf(clitest.Payment("a", "1", 99, 1), clitest.OldPayments, true))
	for _, c := range []struct {
		line string
		says []string
	}{
		{clitest.FindPayments + "--id a --since 2h", []string{"1 stored, 1 skipped, 1 missing", "Later messages with equal compared parts: 1"}},
		{clitest.ListConflicts + " --since 2h", []string{"stored at 0/2000", "Later messages with equal compared parts: 1", "!may be gone", "not selected by --id or --since: 1\n"}},
		{clitest.RestoreLetter + "0/1 --dry-run", []string{"stored at 0/2000", "would be put back into payments: 1"}},
		{clitest.RestoreLetter + "0/1 --dismiss", []string{"open conflicts of payments: 0", "!Not read"}},
		{clitest.RestoreLetter + "0/1 --reopen", []string{"open conflicts of payments: 1", "!Not read"}},
	} {
		if lowest, isRepeated := l.Expect(c.line, 0, c.says...); lowest < clitest.OldPayments-1 || isRepeated {
			t.Errorf("%s has read from offset %d; twice: %t", c.line, lowest, isRepeated)
		}
	}
	for _, line := range []string{clitest.RestoreLetter + "0/1", clitest.RestorePayments + "--by json:id --dry-run --since 2h", clitest.ListConflicts} {
		if lowest, isRepeated := l.Expect(line, 0, "put back into payments: ", "!Not read"); lowest != 0 || isRepeated {
			t.Errorf("%s has read from offset %d; twice: %t", line, lowest, isRepeated)
		}
	}
	if lowest, _ := l.Expect(clitest.RestoreLetter+"0/1", 0, "is in the topic already"); lowest < clitest.OldPayments-1 {
		t.Errorf("with nothing to put back, it has read from offset %d", lowest)
	}
}

// withReusedID has a payment from three weeks ago. Its id was then given to another one, and now it is replayed. Nothing in its
// letter leads to the first copy.
func withReusedID(t *testing.T) *clitest.LongTopic {
	l := clitest.NewLongTopic(t, clitest.Payment("a", "1", 99, 3*clitest.LastWeek))
	l.Store(clitest.Payment("a", "1", 5, 0))
	l.SendLetters(clitest.LetterOf(clitest.Payment("a", "1", 99, 1), clitest.OldPayments+1, true))
	return l
}

func TestARealRunFindsAnEqualMessageOfAnyAge(t *testing.T) {
	t.Parallel()
	for _, args := range []string{"--letter 0/0", "--letter 0/0-9", "--conflicts", "--conflicts --id a", "--conflicts --since 2h", "--by json:amount", "--close-stored"} {
		t.Run(args, func(t *testing.T) {
			l := withReusedID(t)
			l.Expect(clitest.RestorePayments+args, 0, "closed, since the topic had them already: 1\n", "open conflicts of payments: 0\n", "!Not read")
			clitest.ExpectRecords(t, l.Broker.ListenAddrs()[0], "payments", 2*clitest.OldPayments+2)
		})
	}
}

func TestADryRunSaysWhatItHasNotRead(t *testing.T) {
	t.Parallel()
	l := withReusedID(t)
	for _, args := range []string{"--letter 0/0", "--conflicts", "--close-stored"} {
		lowest, _ := l.Expect(clitest.RestorePayments+args+" --dry-run", 0, "Not read: the oldest 3999 messages of payments, from before 2", "A real run reads them")
		if lowest < clitest.OldPayments-1 {
			t.Errorf("%s has read from offset %d", args, lowest)
		}
	}
}

func TestAnOldOpenConflictDoesNotSlowDownAnotherDecision(t *testing.T) {
	t.Parallel()
	l := clitest.NewLongTopic(t)
	l.Store(clitest.Payment("a", "1", 5, 0), clitest.Payment("a", "1", 88, 2))
	l.SendLetters(clitest.LetterOf(clitest.Payment("old0-7", "1", 99, 3*clitest.LastWeek), 7, true))
	l.SendLetters(clitest.LetterOf(clitest.Payment("a", "1", 99, 1), clitest.OldPayments, true), clitest.LetterOf(clitest.Payment("a", "1", 88, 2), clitest.OldPayments, true))
	if lowest, _ := l.Expect(clitest.RestoreLetter+"0/1 --dismiss", 0, "the topic had them already: 1", "open conflicts of payments: 1"); lowest < clitest.OldPayments-1 {
		t.Errorf("it has read from offset %d", lowest)
	}
}

// A copy that was put back keeps its timestamp, and may lie in another partition than its original. Each of these signs must make
// even a dry run read far enough to see it.
func TestACopyThatWasPutBackIsFoundHoweverOldItIs(t *testing.T) {
	t.Parallel()
	oldCopy, retry := clitest.Payment("a", "1", 99, 3*clitest.LastWeek), clitest.Payment("a", "1", 99, 1)
	for name, prepare := range map[string]func(*clitest.LongTopic){
		"an earlier letter of the conflict": func(l *clitest.LongTopic) {
			l.Store(clitest.Payment("a", "1", 5, 0))
			l.SendLetters(clitest.LetterOf(retry, clitest.OldPayments, true), clitest.LetterOf(oldCopy, clitest.OldPayments, true))
		},
		"an earlier letter without a mark": func(l *clitest.LongTopic) {
			l.Store(clitest.Payment("a", "1", 5, 0))
			l.SendLetters(clitest.LetterOf(retry, clitest.OldPayments, true), clitest.LetterOf(oldCopy, clitest.OldPayments, false))
		},
		"an original with an old timestamp": func(l *clitest.LongTopic) {
			l.Store(clitest.Payment("a", "1", 5, 3*clitest.LastWeek))
			l.SendLetters(clitest.LetterOf(retry, clitest.OldPayments, true))
		},
		"an original that is not found": func(l *clitest.LongTopic) {
			l.Store(clitest.Payment("other", "1", 5, 0))
			l.SendLetters(clitest.LetterOf(retry, clitest.OldPayments, true))
		},
		"a decision that calls it stored": func(l *clitest.LongTopic) {
			l.Store(clitest.Payment("a", "1", 5, 0))
			l.SendLetters(clitest.LetterOf(retry, clitest.OldPayments, true), storedDecision(retry, clitest.OldPayments))
		},
	} {
		t.Run(name, func(t *testing.T) {
			l := clitest.NewLongTopic(t, clitest.InPartition(1, oldCopy)...)
			prepare(l)
			l.Expect(clitest.RestoreLetter+"0/0 --dry-run", 0, "is in the topic already", "put back into payments: 0")
			l.Expect(clitest.RestoreLetter+"0/0", 0, "is in the topic already", "put back into payments: 0")
			l.Expect(clitest.FindPayments+"--id a --since 2h", 0, "stored at 1/0", "!missing")
		})
	}
}

// storedDecision returns the decision about the letter at 0/0.
func storedDecision(r kgo.Record, first int) kgo.Record {
	r = clitest.LetterOf(r, first, true)
	for i := range r.Headers {
		r.Headers[i].Key = strings.Replace(r.Headers[i].Key, "left-out", "decided", 1)
	}
	for _, h := range [][2]string{{"-letter", "0"}, {"-identity", "json:id"}, {"-compare", "json:account+json:amount"}, {"-inferred", "false"}, {"", "stored"}} {
		r.Headers = append(r.Headers, kgo.RecordHeader{Key: "oncegate-decision" + h[0], Value: []byte(h[1])})
	}
	return r
}

// replay stores recent payments, and skips each once more. The letter of the last one has another amount, but no mark.
func replay(l *clitest.LongTopic, count int) {
	all := clitest.ManyPayments("new", count, 0)
	l.Store(all...)
	all[count-1] = clitest.Payment(fmt.Sprint("new-", count-1), "1", 99, 1)
	for i := range all {
		first := clitest.OldPayments + i
		if i%3 == 1 { // it was sent together with its original
			first = -1
		}
		all[i] = clitest.LetterOf(all[i], first, false)
	}
	l.SendLetters(all...)
}

// Beyond the first 20,000, the letters go through a sieve.
func TestAnUnflaggedConflictIsFoundAmongManyRepeats(t *testing.T) {
	t.Parallel()
	l := clitest.NewLongTopic(t)
	replay(l, 21_000)
	l.Expect(clitest.ListConflicts, 0, "stored at 0/22999", "dead letter 0/20999", "would be put back into payments: 1\n", "equal a message with their id: 20999\n")
	l.Expect(clitest.RestoreLetter+"0/0-30000", 0, "put back into payments: 1\n", "no conflicts: 20999\n")
	l.Expect(clitest.ListConflicts, 0, "would be put back into payments: 0\n", "equal a message with their id: 21000\n")
}

// The Oncegate that could not compare it has gone, and its warning with it.
func TestAStrictCheckComparesAllUnflaggedLetters(t *testing.T) {
	t.Parallel()
	l := clitest.NewLongTopic(t)
	replay(l, 3)
	l.Store(clitest.InPartition(1, clitest.ManyPayments("many", 100_001, 0)...)...)
	l.Expect("check kafka", 0, "were not compared with payments", "--strict compares all")
	l.Expect("check kafka --strict", 1, "Messages may be missing", "that are not in payments: 1, at 0/2")
	l.Expect(clitest.RestoreLetter+"0/2 --dismiss", 0, "dismissed")
	l.Expect("check kafka --strict", 0, "!not compared")

	l.DenyFetches()
	l.Expect("check kafka --strict", 1, "the recent dead letters were not compared with payments")
}

func TestAFloodOfConflictsBeginsWithThePartsThatDiffer(t *testing.T) {
	t.Parallel()
	l := clitest.NewLongTopic(t)
	clitest.Set(t, "IDEMPOTENCY_KEYS=payments json:id enforce compare=json:amount+json:sent dead-letter=left-out")
	l.Store(clitest.ManyPayments("new", 1100, 0)...)
	again := clitest.ManyPayments("new", 1100, 1)
	again[0] = clitest.Payment("new-0", "1", 99, 1)
	for i := range again {
		again[i] = clitest.LetterOf(again[i], clitest.OldPayments+i, true)
	}
	l.SendLetters(again...)
	const parts = "  999 differ in json:sent\n  1 differs in json:amount, json:sent\nIf a true repeat has a new time or trace in json:sent, remove that from compare="
	l.Expect(clitest.ListConflicts, 0, "1100 conflicts need a decision", parts, "conflict: json:id new-0\n", "!new-1000", "into payments: 1100\n", "100 further conflicts", parts)
	l.Expect(clitest.ListConflicts+" --id new-1099", 0, "conflict: json:id new-1099\n", "They differ in json:sent.", "!need a decision")
}

func TestADeadLetterTopicIsCheckedOnceForAllItsRules(t *testing.T) {
	t.Parallel()
	l := clitest.NewLongTopic(t)
	l.Store(clitest.Payment("a", "1", 5, 0))
	l.SendLetters(clitest.LetterOf(clitest.Payment("a", "1", 5, 1), clitest.OldPayments, false))
	id := l.Broker.TopicInfo("left-out").TopicID
	var mu sync.Mutex
	var fetches [2]int
	for run, rules := range []int{1, 10} {
		keys := clitest.PaymentsRule
		for n := 1; n < rules; n++ {
			keys += fmt.Sprintf(";other%d json:id enforce dead-letter=left-out", n)
		}
		clitest.Set(t, "IDEMPOTENCY_KEYS="+keys)
		isOver := false
		l.Broker.ControlKey(int16(kmsg.Fetch), func(r kmsg.Request) (kmsg.Response, error, bool) {
			mu.Lock()
			defer mu.Unlock()
			if req := r.(*kmsg.FetchRequest); !isOver && (req.Topics[0].TopicID == id || req.Topics[0].Topic == "left-out") {
				fetches[run]++
			}
			return nil, nil, false
		})
		l.Expect("check kafka --strict", 0)
		mu.Lock()
		isOver = true
		mu.Unlock()
	}
	if fetches[0] == 0 || fetches[1] != fetches[0] {
		t.Errorf("fetches of the dead letters with one rule and with ten: %v", fetches)
	}
}
