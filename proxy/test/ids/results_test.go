package ids_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/internal/kafka/records"
	"github.com/oncegate/oncegate/internal/kafka/wire"
	"github.com/oncegate/oncegate/proxy"
	"github.com/oncegate/oncegate/proxy/ids/idtable"
	"github.com/oncegate/oncegate/proxy/stats"
	. "github.com/oncegate/oncegate/proxy/test/proxytest"
	"github.com/oncegate/oncegate/proxy/test/steptest"
	"github.com/oncegate/oncegate/test/kit/batches"
	"github.com/oncegate/oncegate/test/kit/wait"
)

// These tests are about what each record of a rule is counted as.

var byID = idtable.Rule{By: records.ByHeader, Header: "id"}

// requestFor returns a request with an encoded batch for partition 0.
func requestFor(batch []byte) *kmsg.ProduceRequest {
	req := ProduceRequest(9, -1, Plain(0, "a", 1))
	req.Topics[0].Partitions[0].Records = batch
	return req
}

// sendWords sends a record for each word, such as 1=a for the id 1 and the value a, and returns the error code.
func sendWords(c *Client, words string) int16 {
	return c.Produce(requestFor(steptest.Plain(words)))[0].Code
}

func tallyOf(r *Rig) stats.Tally {
	tally, _ := r.Stats().Rules.Of(r.IDs.Rules().Of(Topic).Name()).Read()
	return tally
}

// originalsOf returns the offsets of the originals of the last repeats, the newest first. A ! marks a conflict.
func originalsOf(r *Rig) (all []string) {
	for _, repeat := range r.Stats().Repeats.Last() {
		all = append(all, fmt.Sprint(repeat.Offset, map[bool]string{true: "!"}[repeat.Conflicts]))
	}
	return all
}

func failNext(r *Rig, code int16) { r.FailNext(nil, code, false) }

func TestEachRecordHasOneResult(t *testing.T) {
	t.Parallel()
	r := NewRig(t, Ruled(byID))
	c := r.Dial(t)
	sendWords(c, "1=a 2=b 1=a x")
	sendWords(c, "2=other")
	Expect(t, "counts", tallyOf(r), stats.Tally{Stored: 2, LeftOut: 2, NoID: 1, Conflicts: 1})
	Expect(t, "originals", originalsOf(r), []string{"1!", "0"})
	Expect(t, "skipped", r.Stats().IDsLeftOut.Load(), 2)
	Expect(t, "without an id", r.Stats().WithoutID.Load(), 1)
}

func TestFailedAttemptsCountNothing(t *testing.T) {
	t.Parallel()
	r := NewRig(t, Ruled(byID))
	c := r.Dial(t)
	sendWords(c, "1=a")
	for _, words := range []string{"1=a 2=b", "x y"} {
		for _, code := range []int16{wire.NotEnoughReplicas, InDoubt} {
			failNext(r, code)
			Expect(t, "error", sendWords(c, words), code)
		}
		Expect(t, "retry", sendWords(c, words), wire.None)
	}
	Expect(t, "log", r.Values(t), "abxy")
	Expect(t, "counts of the records with ids", []uint64{tallyOf(r).Stored, tallyOf(r).LeftOut}, []uint64{2, 1})
}

func TestBatchWithoutIDsCountsOnceItIsStored(t *testing.T) {
	t.Parallel()
	r := NewRig(t, Ruled(byID))
	c := r.Dial(t)
	failNext(r, wire.NotEnoughReplicas)
	sendWords(c, "x y")
	sendWords(c, "x y")
	Expect(t, "counts", tallyOf(r), stats.Tally{NoID: 2})
}

// The broker acknowledges both batches in a slot, and stores one.
func TestRepeatInFlightIsSkipped(t *testing.T) {
	t.Parallel()
	r := NewRig(t, Ruled(byID))
	held, release := r.HoldOne(kmsg.Produce)
	first, request := r.Dial(t), requestFor(steptest.Plain("1=a 2=b"))
	id := first.Send(request)
	<-held
	Expect(t, "the repeat", sendWords(r.Dial(t), "1=a 2=other"), wire.None)
	release()
	Expect(t, "the original", AnswersOf(first.Receive(request, id))[0].Code, wire.None)
	Expect(t, "log", r.Direct(t).End(0), 2)
	Expect(t, "counts", []uint64{tallyOf(r).Stored, tallyOf(r).LeftOut}, []uint64{2, 2})
}

func TestObservedRecordsAreCounted(t *testing.T) {
	t.Parallel()
	observed := byID
	observed.Observe = true
	r := NewRig(t, Ruled(observed))
	c := r.Dial(t)
	failNext(r, wire.NotEnoughReplicas)
	for _, words := range []string{"1=a 2=b", "1=a 2=b", "1=a 2=other 3=c x"} {
		sendWords(c, words)
	}
	Expect(t, "counts", tallyOf(r), stats.Tally{Stored: 3, Repeated: 2, NoID: 1, Conflicts: 1})
	Expect(t, "originals", originalsOf(r), []string{"1!", "0"})
}

func TestRejectedRecordsAreCounted(t *testing.T) {
	t.Parallel()
	strict := byID
	strict.RejectConflicts, strict.RejectMissing = true, true
	r := NewRig(t, Ruled(strict))
	c := r.Dial(t)
	for _, words := range []string{"1=a", "1=other 2=b", "3=c x y"} {
		sendWords(c, words)
	}
	Expect(t, "counts", tallyOf(r), stats.Tally{Stored: 1, Rejected: 3, Conflicts: 1})
}

func TestMessagesWhoseIDWasNeverSetAreNoRepeats(t *testing.T) {
	t.Parallel()
	const zeros = "00000000-0000-0000-0000-000000000000"
	for rejects, want := range map[bool]stats.Tally{false: {Stored: 1, LeftOut: 1, NoID: 4}, true: {Stored: 1, LeftOut: 1, NoID: 2, Rejected: 2}} {
		rule := byID
		rule.RejectMissing = rejects
		r := NewRig(t, Ruled(rule))
		c := r.Dial(t)
		for _, words := range []string{"0=a", "0=b", zeros + "=c", zeros + "=d", "00=e", "00=e"} {
			sendWords(c, words)
		}
		Expect(t, "counts", tallyOf(r), want)
	}
}

func TestAFullMemoryRefusesNewIDsAndForgetsNone(t *testing.T) {
	t.Parallel()
	r := NewRig(t, Ruled(byID), func(c *proxy.Config) { c.IDs.Bytes, c.IDs.MostIDs = 400, 160 })
	Expect(t, "new records", stored(t, r, manyIDs(0, 130)), 130)
	r.Logged(t, "the memory for ids is nearly full")
	Expect(t, "new records", stored(t, r, manyIDs(0, 20)), 0)
	for n := range 20 {
		Expect(t, "code", sendWords(r.Dial(t), fmt.Sprintf("more-%d=a", n)), 0)
	}
	c := r.Dial(t)
	Expect(t, "a new id", sendWords(c, "new=a"), wire.RequestTimedOut)
	r.Logged(t, "the memory for ids is full")
	Expect(t, "a repeat", sendWords(c, "more-0=a"), 0)
	Expect(t, "a record that would overtake the new id", sendWords(c, "x"), wire.RequestTimedOut)
	Expect(t, "new records", stored(t, r, manyIDs(0, 130)), 0)
	Expect(t, "all records", r.Direct(t).End(0), 150)

	c.Send(ProduceRequest(9, 0, messages(0, "", "unanswered"))) // with acks=0, an error would be a loss
	wait.Until(t, "it is stored", func() bool { return r.Direct(t).End(0) == 151 })
}

// No broker sees the checksum of a batch whose records are skipped.
func TestDamagedBatchIsRefused(t *testing.T) {
	t.Parallel()
	c, batch := NewRig(t, Ruled(byID)).Dial(t), steptest.Plain("1=a")
	sendWords(c, "1=a")
	batch[len(batch)-1]++
	Expect(t, "error", c.Produce(requestFor(batch))[0].Code, wire.CorruptMessage)
}

func TestWrongRulesAreNamed(t *testing.T) {
	t.Parallel()
	plain := steptest.Plain
	words := func(format string, n int) (all string) {
		for i := range n {
			all += fmt.Sprintf(format+" ", i+1)
		}
		return all
	}
	with := func(change func(*idtable.Rule)) idtable.Rule {
		rule := byID
		change(&rule)
		return rule
	}
	byJSON := idtable.Rule{Parts: "json:a.id"}
	tombstones := make([]kmsg.Record, 20)
	for i := range tombstones {
		tombstones[i].Key = []byte{byte(i)}
	}
	for name, c := range map[string]struct {
		rule  idtable.Rule
		batch []byte
		want  []string // parts of the only notice; nil if there is none
	}{
		"no header":           {byID, plain(words("v%d", 10)), []string{"most messages", "not protect", "header:id is missing (rule: " + Topic + " header:id)", "match exactly"}},
		"no field":            {byJSON, plain(words(`{"id":%d}`, 10)), []string{"most messages", "json:a.id is missing", "check kafka"}},
		"no JSON":             {byJSON, plain(words("v%d", 10)), []string{"most messages", "not in that format", "send values in the format"}},
		"no ids, observed":    {with(func(r *idtable.Rule) { r.Observe = true }), plain(words("v%d", 10)), []string{"most messages", "not protect"}},
		"no ids, rejected":    {with(func(r *idtable.Rule) { r.RejectMissing = true }), plain(words("v%d", 10)), []string{"most messages", "rejects them", "header:id is missing"}},
		"a few without":       {byJSON, plain(words(`{"a":{"id":%d}}`, 200) + words(`{"a":{"id":null},"n":%d}`, 15)), []string{"messages that have no id", "json:a.id is null or empty"}},
		"tombstones":          {byJSON, batches.Of(batches.Plain(), tombstones...), nil},
		"repeats":             {byID, plain(strings.Repeat("1=a ", 50)), nil},
		"a few conflicts":     {byID, plain(words("%d=a", 2000) + words("%d=b", 15)), nil},
		"conflicts":           {byID, plain(words("1=%d", 11)), []string{"are skipped", "only have a new time, name it with ignore=", "remove conflict=drop", "docs/skipped.md", Topic + " header:id"}},
		"conflicts, observed": {with(func(r *idtable.Rule) { r.Observe = true }), plain(words("1=%d", 11)), []string{"enforce would not store"}},
		"conflicts, rejected": {with(func(r *idtable.Rule) { r.RejectConflicts = true }), plain(words("1=%d", 11)), []string{"are rejected", "remove conflict=reject"}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := NewRig(t, Ruled(c.rule))
			r.Dial(t).Produce(requestFor(c.batch))
			// These notices are about a client or its responses. They don't judge the rule.
			said := slices.DeleteFunc(r.Notices(), func(n proxy.Notice) bool {
				return strings.Contains(n.What, "has seen repeats") || strings.Contains(n.What, "sends messages with a known id") || strings.Contains(n.What, "offset")
			})
			Expect(t, "notices", len(said), min(1, len(c.want)))
			for _, part := range c.want {
				if text := fmt.Sprint(said); !strings.Contains(text, part) {
					t.Errorf("%q is not in %s", part, text)
				}
			}
		})
	}
}
