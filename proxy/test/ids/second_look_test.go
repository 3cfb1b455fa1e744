package ids_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/internal/ids/identity"
	"github.com/oncegate/oncegate/internal/kafka/wire"
	"github.com/oncegate/oncegate/proxy"
	"github.com/oncegate/oncegate/proxy/ids/idtable"
	"github.com/oncegate/oncegate/proxy/ids/lookup"
	. "github.com/oncegate/oncegate/proxy/test/proxytest"
	"github.com/oncegate/oncegate/test/kit/batches"
)

// This file is about messages whose bytes don't tell whether they are repeats.

// event returns the record for a word such as a1, A1 or a1:paid. That is an id, an amount, and perhaps a kind. With a capital, the
// JSON means the same in other bytes.
func event(word string) kmsg.Record {
	word, kind, hasKind := strings.Cut(word, ":")
	id := strings.ToLower(word[:1])
	r := kmsg.Record{Value: fmt.Appendf(nil, `{"id":%q,"amount":%s}`, id, word[1:])}
	if id != word[:1] {
		r.Value = fmt.Appendf(nil, `{ "amount": %s.0, "id": %q }`, word[1:], id)
	}
	if hasKind {
		r.Headers = []kmsg.Header{{Key: "eventType", Value: []byte(kind)}}
	}
	return r
}

func wordOf(r identity.Record) string {
	for _, word := range strings.Fields("a1 a2 A1 A2 b1 b2 B1 B2") {
		if string(event(word).Value) != string(r.Value) {
			continue
		}
		if len(r.Headers) > 0 && string(r.Headers[0].Name) == "eventType" {
			word += ":" + string(r.Headers[0].Value)
		}
		return word
	}
	return "?"
}

// emit sends some events as one batch, and returns the error code.
func emit(c *Client, words string) int16 {
	var all []kmsg.Record
	for word := range strings.FieldsSeq(words) {
		all = append(all, event(word))
	}
	header := batches.Plain()
	header.FirstTimestamp, header.MaxTimestamp = Recent, Recent
	return c.Produce(requestFor(batches.Of(header, all...)))[0].Code
}

// events returns what a topic has, sorted.
func (r lettersRig) events(topic string) string {
	var words []string
	for _, e := range r.entries(topic) {
		words = append(words, wordOf(e.Record()))
	}
	slices.Sort(words)
	return strings.Join(words, " ")
}

func askAbout(t *testing.T, r *Rig, word string) string {
	e := event(word)
	m := &identity.Record{Value: e.Value}
	for _, h := range e.Headers {
		m.Headers = append(m.Headers, identity.Header{Name: []byte(h.Key), Value: h.Value})
	}
	return answerTo(t, r, lookup.Question{Topic: Topic, Message: m})
}

var (
	threeWords = idtable.Rule{KeepsConflicts: true}
	refusing   = idtable.Rule{RejectConflicts: true}
)

// withRule runs a test with each store. Conflicts go to Oncegate's own topic.
func withRule(t *testing.T, rule idtable.Rule, test func(t *testing.T, r lettersRig, other *Rig)) {
	withEachStoreAt(t, ownTopic, func(t *testing.T, r lettersRig, other *Rig) {
		setRule(r.Rig, rule)
		setRule(other, rule)
		test(t, r, other)
	})
}

func TestASecondLookTellsRepeatsFromConflicts(t *testing.T) {
	for name, c := range map[string]struct {
		rule            idtable.Rule
		original, again string
		isConflict      bool
	}{
		"other bytes":                     {threeWords, "a1", "A1", false},
		"other bytes, and the same kind":  {threeWords, "a1:paid", "A1:paid", false},
		"other bytes, and another amount": {threeWords, "a1", "A2", true},
		"the same kind":                   {threeWords, "a1:paid", "a1:paid", false},
		"another kind":                    {threeWords, "a1:paid", "a1:refunded", true},
		"another kind in other bytes":     {threeWords, "a1:paid", "A1:refunded", true},
		"a kind that the original lacks":  {threeWords, "a1", "a1:paid", true},
		"no kind":                         {threeWords, "a1:paid", "A1", false},
		"an ignored kind":                 {idtable.Rule{KeepsConflicts: true, Ignore: "header:eventtype"}, "a1:paid", "a1:refunded", false},
		"an ignored field":                {idtable.Rule{KeepsConflicts: true, Ignore: "json:amount"}, "a1", "a2", false},
		"a kind beside an ignored field":  {idtable.Rule{KeepsConflicts: true, Ignore: "json:amount"}, "a1:paid", "a2:refunded", true},
		"a compared number":               {idtable.Rule{KeepsConflicts: true, Compare: "json:amount"}, "a1:paid", "A1:refunded", false},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			withRule(t, c.rule, func(t *testing.T, r lettersRig, other *Rig) {
				toB := strings.NewReplacer("a1", "b1", "a2", "b2", "A", "B").Replace
				Expect(t, "the original", emit(r.Dial(t), c.original), 0)
				Expect(t, "the lookup finds a conflict", strings.HasPrefix(askAbout(t, other, c.again), "conflict"), c.isConflict)
				Expect(t, "after it", emit(other.Dial(t), c.again), 0)
				Expect(t, "in one batch", emit(other.Dial(t), toB(c.original+" "+c.again)), 0)
				Expect(t, "stored", r.events(Topic), c.original+" "+toB(c.original))
				kept := ""
				if c.isConflict {
					kept = c.again + " " + toB(c.again)
				}
				Expect(t, "kept", r.events(ownTopic), kept)
				Expect(t, "counted", int(tallyOf(other).Conflicts), len(strings.Fields(kept)))

				rejecting := c.rule
				rejecting.KeepsConflicts, rejecting.RejectConflicts = false, true
				setRule(other, rejecting)
				code := int16(0)
				if c.isConflict {
					code = wire.InvalidRecord
				}
				toC := strings.NewReplacer("a1", "c1", "a2", "c2", "A", "C").Replace
				Expect(t, "conflict=reject", emit(other.Dial(t), "d1 "+c.again), code)
				Expect(t, "conflict=reject, in one batch", emit(other.Dial(t), toC(c.original+" "+c.again)), code)
				Expect(t, "nothing of a refused batch is stored", r.Direct(t).End(0) == 2, c.isConflict)
			})
		})
	}
}

func TestAQuestionWithoutTheKindProvesNoRepeat(t *testing.T) {
	withRule(t, threeWords, func(t *testing.T, r lettersRig, other *Rig) {
		emit(r.Dial(t), "a1:paid b1")
		for word, want := range map[string]string{"a1:paid": "stored at 0", "A1:paid": "stored at 0", "a1": "stored at 0, send", "B1": "stored at 1"} {
			Expect(t, word, askAbout(t, other, word), want)
		}
	})
}

func TestTheDigestDecidesIfTheOriginalIsDeleted(t *testing.T) {
	withRule(t, idtable.Rule{KeepsConflicts: true, Ignore: "json:amount"}, func(t *testing.T, r lettersRig, other *Rig) {
		emit(r.Dial(t), "a1:paid")
		emit(r.Dial(t), "b1")
		r.Broker.DeleteRecords(Topic, 0, 1)
		Expect(t, "code", emit(other.Dial(t), "a1:paid a2:paid b2"), 0)
		Expect(t, "kept", r.events(ownTopic), "a2:paid")
	})
}

func TestASecondLookWaitsForALeader(t *testing.T) {
	withRule(t, threeWords, func(t *testing.T, r lettersRig, other *Rig) {
		emit(r.Dial(t), "a1:paid b1")
		fetches := failFetches(r.Broker, wire.NotLeaderOrFollower, 3)
		Expect(t, "code", emit(other.Dial(t), "a1:refunded B1"), 0)
		Expect(t, "a Fetch has failed", fetches.Load() > 3, true)
		Expect(t, "kept", r.events(ownTopic), "a1:refunded")
	})
}

func TestEqualRepeatsWithoutAKindReadNothing(t *testing.T) {
	InBothStores(t, func(t *testing.T, store func(*proxy.Config)) {
		r := newFetchRig(t, store, Ruled(idtable.Rule{Parts: "json:id", KeepsConflicts: true}))
		Expect(t, "codes", []int16{emit(r.Dial(t), "a1 b1:paid"), emit(r.Dial(t), "a1 c1:paid")}, []int16{0, 0})
		Expect(t, "fetches", r.fetches.Load(), 0)
		Expect(t, "with a kind", emit(r.Dial(t), "b1:paid"), 0)
		Expect(t, "fetches", r.fetches.Load(), 1)
	})
}

// The second event reaches the broker first, in the slot of the first one. The broker acknowledges both.
func TestARivalInOtherBytesOrOfAnotherKind(t *testing.T) {
	for _, c := range []struct {
		rule                idtable.Rule
		first, second, kept string
		code                int16 // of the first
	}{
		{threeWords, "a1:paid", "a1:refunded", "a1:paid", 0},
		{threeWords, "a1:paid b1:paid", "b1:refunded a1:paid", "b1:paid", 0},
		{threeWords, "a1:paid", "a1:paid", "", 0},
		{threeWords, "a1", "A1", "", 0},
		{threeWords, "a1", "A1 b1", "", 0},
		{refusing, "a1:paid", "a1:refunded", "", wire.InvalidRecord},
	} {
		t.Run(c.first+" and "+c.second, func(t *testing.T) {
			t.Parallel()
			withRule(t, c.rule, func(t *testing.T, r lettersRig, other *Rig) {
				underWay, goOn := holdFirstWrite(r.Broker)
				client, code := r.Dial(t), make(chan int16, 1)
				go func() { code <- emit(client, c.first) }()
				<-underWay
				Expect(t, "the second", emit(other.Dial(t), c.second), 0)
				close(goOn)
				Expect(t, "the first", <-code, c.code)
				Expect(t, "stored", strings.Fields(r.events(Topic)), slices.Sorted(strings.FieldsSeq(c.second)))
				Expect(t, "kept", r.events(ownTopic), c.kept)
			})
		})
	}
}

// Only the log can show that the two mean the same.
func TestRejectWaitsForAnOriginalThatIsUnderWay(t *testing.T) {
	withRule(t, refusing, func(t *testing.T, r lettersRig, other *Rig) {
		underWay, goOn := holdFirstWrite(r.Broker)
		fetches := failFetches(r.Broker, 0, 0)
		first, second, codes := r.Dial(t), other.Dial(t), make(chan int16, 2)
		go func() { codes <- emit(first, "a1") }()
		<-underWay
		go func() { codes <- emit(second, "A1") }()
		Eventually(t, "the slot was read twice", func() bool { return fetches.Load() > 1 })
		close(goOn)
		Expect(t, "codes", []int16{<-codes, <-codes}, []int16{0, 0})
		Expect(t, "stored", r.events(Topic), "a1")
	})
}

// A conflict was put back, past Oncegate. The memory then has two copies of its id, with one digest.
func TestARepeatOfAnyCopyIsNoConflict(t *testing.T) {
	t.Parallel()
	past := NewRig(t)
	emit(past.Direct(t), "a1:paid a1:refunded")
	r := lettersRig{Rig: podOn(t, past.Broker, Ruled(idtable.Rule{Parts: "json:id", KeepsConflicts: true})), t: t}
	Expect(t, "code", emit(r.Dial(t), "a1:paid a1:refunded A1:paid A1:refunded a1:lost"), 0)
	Expect(t, "kept", r.events(ownTopic), "a1:lost")
	Expect(t, "the lookup", []string{askAbout(t, r.Rig, "a1:paid"), askAbout(t, r.Rig, "a1:refunded")}, []string{"stored at 0", "stored at 1"})
}
