package keying

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/internal/records"
	"github.com/oncegate/oncegate/internal/wire"
	"github.com/oncegate/oncegate/proxy/internal/keyed"
	"github.com/oncegate/oncegate/proxy/internal/notices"
	"github.com/oncegate/oncegate/proxy/internal/produce/steptest"
	"github.com/oncegate/oncegate/proxy/stats"
	"github.com/oncegate/oncegate/test/batches"
)

func (w world) tally() stats.Tally {
	tally, _ := w.Stats.Rules.Of(w.cfg.Keys.Rules().Of(steptest.Topic).Name()).Read()
	return tally
}

// originals returns the offsets of the originals of the last repeats, the newest first. A ! marks a conflict.
func (w world) originals() (all []string) {
	for _, r := range w.Stats.Repeats.Last() {
		all = append(all, fmt.Sprint(r.Offset, map[bool]string{true: "!"}[r.Conflicts]))
	}
	return all
}

// store sends a batch that gets no slot from this step, and lets the broker answer.
func (c *conn) store(batch []byte, code int16, offset int64) {
	c.t.Helper()
	c.send(batch)
	p, resp := c.Answer(code, offset)
	c.Observe(p, &wire.ProduceResponse{Partitions: []wire.ProduceResponsePartition{*resp}})
}

func TestEachRecordHasOneResult(t *testing.T) {
	t.Parallel()
	w := newWorld(t, byID)
	c := w.connect(t)
	c.send(plain("1=a 2=b 1=a x"))
	expect(t, "before the answer", w.tally(), stats.Tally{})
	c.answer(wire.None, 40)
	c.send(plain("2=other"))
	expect(t, "counts", w.tally(), stats.Tally{Stored: 2, LeftOut: 2, NoID: 1, Conflicts: 1})
	expect(t, "originals", w.originals(), []string{"41!", "40"})
}

func TestRetriesCountOnce(t *testing.T) {
	t.Parallel()
	w := newWorld(t, byID)
	c := w.connect(t)
	c.send(plain("1=a"))
	c.answer(wire.None, 40)
	for _, code := range []int16{wire.NotEnoughReplicas, wire.RequestTimedOut} {
		c.send(plain("1=a 2=b"))
		c.answer(code, -1)
	}
	c.send(plain("1=a 2=b"))
	c.answer(wire.None, 41)
	expect(t, "counts", w.tally(), stats.Tally{Stored: 2, LeftOut: 1})
}

// The broker acknowledges both batches in a slot, and stores one.
func TestRepeatInFlightIsSkipped(t *testing.T) {
	t.Parallel()
	for _, first := range []int{0, 1} {
		w := newWorld(t, byID)
		both := []*conn{w.connect(t), w.connect(t)}
		both[0].send(plain("1=a 2=b"))
		both[1].send(plain("1=a 2=other"))
		both[first].answer(wire.None, 40)
		both[1-first].answer(wire.None, 40)
		expect(t, "counts", w.tally(), stats.Tally{Stored: 2, LeftOut: 2, Conflicts: 1})
		expect(t, "originals", w.originals(), []string{"41!", "40"})
	}
}

func TestBatchWithoutIDsCountsOnceItIsStored(t *testing.T) {
	t.Parallel()
	w := newWorld(t, byID)
	c := w.connect(t)
	c.store(plain("x y"), wire.NotEnoughReplicas, -1)
	c.store(plain("x y"), wire.None, 40)
	c.store(plain("x y"), wire.None, 40) // the broker has recognised a retry
	expect(t, "counts", w.tally(), stats.Tally{NoID: 2})
}

func TestObservedRecordsAreCounted(t *testing.T) {
	t.Parallel()
	observed := byID
	observed.Observe = true
	w := newWorld(t, observed)
	c := w.connect(t)
	c.store(plain("1=a 2=b"), wire.NotEnoughReplicas, -1)
	c.store(plain("1=a 2=b"), wire.None, 40)
	for range 2 {
		c.store(plain("1=a 2=other 3=c x"), wire.None, 42)
	}
	expect(t, "counts", w.tally(), stats.Tally{Stored: 3, Repeated: 2, NoID: 1, Conflicts: 1})
	expect(t, "originals", w.originals(), []string{"41!", "40"})
}

func TestRejectedRecordsAreCounted(t *testing.T) {
	t.Parallel()
	strict := byID
	strict.RejectConflicts, strict.RejectMissing = true, true
	w := newWorld(t, strict)
	c := w.connect(t)
	c.send(plain("1=a"))
	c.answer(wire.None, 40)
	c.send(plain("1=other 2=b"))
	c.send(plain("3=c x y"))
	expect(t, "counts", w.tally(), stats.Tally{Stored: 1, Rejected: 3, Conflicts: 1})
}

func TestCountingAllocatesNothing(t *testing.T) {
	c := newWorld(t, byID).connect(t)
	c.send(plain("1=a 2=b 1=other x"))
	kb, part := c.Queue[0].Stamps[0].Keyed, &c.View.Partitions[0]
	c.answer(wire.None, 40)
	count := func() {
		kb.Verdict.Claim.Slot.First++
		c.report.noticeLacking(part, kb.Rule, kb.WithoutID)
		c.report.countAcknowledged(kb)
	}
	for range 20_000 { // until the warnings are given, and the tables have their size
		count()
	}
	expect(t, "allocations", testing.AllocsPerRun(100, count), 0)
}

func TestWrongRulesAreNamed(t *testing.T) {
	t.Parallel()
	words := func(format string, n int) (all string) {
		for i := range n {
			all += fmt.Sprintf(format+" ", i)
		}
		return all
	}
	with := func(change func(*keyed.Rule)) keyed.Rule {
		rule := byID
		change(&rule)
		return rule
	}
	byJSON := with(func(r *keyed.Rule) { r.By, r.Header, r.Parts = records.ByParts, "", "json:a.id" })
	tombstones := make([]kmsg.Record, 20)
	for i := range tombstones {
		tombstones[i].Key = []byte{byte(i)}
	}
	for name, c := range map[string]struct {
		rule  keyed.Rule
		batch []byte
		want  []string // parts of the only notice; nil if there is none
	}{
		"no header":           {byID, plain(words("v%d", 10)), []string{"most messages", "not protect", "header:id is missing (rule: " + steptest.Topic + " header:id)", "match exactly"}},
		"no field":            {byJSON, plain(words(`{"id":%d}`, 10)), []string{"most messages", "json:a.id is missing", "check kafka"}},
		"no JSON":             {byJSON, plain(words("v%d", 10)), []string{"most messages", "not in that format", "send values in the format"}},
		"no ids, observed":    {with(func(r *keyed.Rule) { r.Observe = true }), plain(words("v%d", 10)), []string{"most messages", "not protect"}},
		"no ids, rejected":    {with(func(r *keyed.Rule) { r.RejectMissing = true }), plain(words("v%d", 10)), []string{"most messages", "rejects them", "header:id is missing"}},
		"a few without":       {byJSON, plain(words(`{"a":{"id":%d}}`, 200) + words(`{"a":{"id":null},"n":%d}`, 15)), []string{"messages that have no id", "json:a.id is null or empty"}},
		"tombstones":          {byJSON, batches.Of(batches.Plain(), tombstones...), nil},
		"repeats":             {byID, plain(strings.Repeat("1=a ", 50)), nil},
		"a few conflicts":     {byID, plain(words("%d=a", 2000) + words("%d=b", 15)), nil},
		"conflicts":           {byID, plain(words("1=%d", 11)), []string{"are skipped", "only have a new time or schema, all is well", "conflict=reject", "+content", steptest.Topic + " header:id"}},
		"conflicts, observed": {with(func(r *keyed.Rule) { r.Observe = true }), plain(words("1=%d", 11)), []string{"enforce would not store"}},
		"conflicts, rejected": {with(func(r *keyed.Rule) { r.RejectConflicts = true }), plain(words("1=%d", 11)), []string{"are rejected", "+content"}},
	} {
		w := newWorld(t, c.rule)
		conn := w.connect(t)
		if c.rule.Observe {
			conn.store(c.batch, wire.None, 40)
		} else if conn.send(c.batch); len(conn.Queue) > 0 && conn.Queue[0].HasIDs() {
			conn.answer(wire.None, 40)
		}
		// The first conflict and the first observed repeat are notices about a client. They don't judge the rule.
		said := slices.DeleteFunc(w.Notices.All(), func(n notices.Said) bool {
			return n.What == repeatsObserved.What || strings.Contains(n.What, "sends messages with a known id")
		})
		expect(t, name+": notices", len(said), min(1, len(c.want)))
		for _, part := range c.want {
			if text := fmt.Sprint(said); !strings.Contains(text, part) {
				t.Errorf("%s: %q is not in %s", name, part, text)
			}
		}
	}
}
