package referee

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"github.com/oncegate/oncegate/internal/audit"
)

// Equal records are counted: messages, acknowledgements, and copies in the log.
func TestCheckerCountsEqualRecords(t *testing.T) {
	ack := func(seq, offset int64) Ack { return Ack{Client: "a", Seq: seq, Offset: offset} }
	failed := func(seq int64) Ack { return Ack{Client: "a", Seq: seq, Error: "timed out"} }
	for _, c := range []struct {
		name  string
		meant int // messages "click"
		acks  []Ack
		log   string
		fault string
	}{
		{"clean", 3, []Ack{ack(0, 0), ack(1, 2), ack(2, 1)}, "click click click", ""},
		{"offsets not told", 2, []Ack{ack(0, -1), ack(1, -1)}, "click click", ""},
		{"failed, and absent", 2, []Ack{ack(0, 0), failed(1)}, "click", ""},
		{"failed, yet stored", 2, []Ack{ack(0, 0), failed(1)}, "click click", ""},
		{"unanswered, yet stored", 2, []Ack{ack(0, 0)}, "click click", ""},
		{"nothing stored", 1, []Ack{ack(0, -1)}, "", `unbacked: "click": 1 meant, 1 acknowledged, 0 stored`},
		{"one copy for two successes", 2, []Ack{ack(0, 0), ack(1, -1)}, "click", `unbacked: "click": 2 meant, 2 acknowledged, 1 stored`},
		{"one copy for two successes, and a spare one", 3, []Ack{ack(0, 0), ack(1, 0), failed(2)}, "click click", `unbacked: "click": 3 meant, 2 acknowledged, 2 stored`},
		{"the copy is in another partition", 1, []Ack{{Client: "a", Partition: 1, Offset: -1}}, "click", `unbacked: "click": 1 meant, 1 acknowledged, 1 stored`},
		{"a copy too many", 2, []Ack{ack(0, 0), ack(1, 2)}, "click click click", `surplus: "click": 2 meant, 2 acknowledged, 3 stored`},
		{"a wrong offset", 1, []Ack{ack(0, 1)}, "click a:7", `wrong offset: "click": 1 meant, 1 acknowledged, 1 stored`},
	} {
		t.Run(c.name, func(t *testing.T) {
			h := NewHistory()
			for seq := range int64(c.meant) {
				h.SentEqual(Record{"a", seq}, "", "click")
			}
			h.Sent(Record{"a", 7})
			for _, a := range c.acks {
				h.Ack(a)
			}
			r := check(t, h, entries(0, c.log))
			var got []string
			for _, f := range r.Faults {
				got = append(got, fmt.Sprintf("%s: %v", f.Kind, f))
			}
			if got := strings.Join(got, "; "); got != c.fault || r.OK() != (c.fault == "") {
				t.Errorf("the faults are\n%s\nnot\n%s", got, c.fault)
			}
		})
	}
}

// The key is part of the content. Empty values are compared like others.
func TestEmptyValuesAreCounted(t *testing.T) {
	h := NewHistory()
	for seq, key := range []string{"k", "k", "l"} {
		h.SentEqual(Record{"a", int64(seq)}, key, "")
		h.Ack(Ack{Client: "a", Seq: int64(seq), Offset: -1})
	}
	r := check(t, h, []audit.Entry{{Offset: 0, Key: []byte("k")}, {Offset: 1, Key: []byte("l"), Value: []byte{}}, {Offset: 2, Key: []byte("l")}, {Offset: 3}})
	if r.Sent != 3 || r.Acked != 3 || r.Stored != 3 || r.Distinct != 2 || r.Unbacked != 1 || r.Surplus != 1 || r.Foreign != 1 {
		t.Error(r)
	}
}

// message is a message that may be equal to others.
type message struct {
	content int
	ack     *Ack // nil: unanswered
	copies  []audit.Place
}

// equalMessages is a run without faults: each acknowledgement has its own copy.
func equalMessages(t *rapid.T) (all []*message) {
	next := make(map[int32]int64)
	for seq := range rapid.Int64Range(1, 40).Draw(t, "messages") {
		m := &message{content: rapid.IntRange(0, 2).Draw(t, "content")}
		p := audit.Place{Partition: rapid.Int32Range(0, 1).Draw(t, "partition")}
		outcome := rapid.SampledFrom([]string{"acked", "acked", "offset not told", "failed, stored", "failed, absent", "unanswered"}).Draw(t, "outcome")
		if outcome != "failed, absent" {
			p.Offset = next[p.Partition]
			next[p.Partition]++
			m.copies = []audit.Place{p}
		}
		if outcome != "unanswered" {
			m.ack = &Ack{Client: "a", Seq: seq, Partition: p.Partition, Offset: p.Offset}
		}
		if outcome == "offset not told" {
			m.ack.Offset = -1
		}
		if strings.HasPrefix(outcome, "failed") {
			m.ack.Error = "timed out"
		}
		all = append(all, m)
	}
	return all
}

func checkEqual(t *rapid.T, all []*message) *Report {
	h := NewHistory()
	var log []audit.Entry
	for seq, m := range all {
		value := []string{"", "click", "beat"}[m.content]
		h.SentEqual(Record{"a", int64(seq)}, "", value)
		if m.ack != nil {
			h.Ack(*m.ack)
		}
		for _, p := range m.copies {
			log = append(log, audit.Entry{Partition: p.Partition, Offset: p.Offset, Value: []byte(value)})
		}
	}
	slices.SortFunc(log, func(a, b audit.Entry) int { return cmp.Compare(a.Offset, b.Offset) })
	return check(t, h, log)
}

// Among equal messages, the checker finds a lost one and a copy too many.
func TestPlantedFaultsOfEqualMessagesAreFound(t *testing.T) {
	planted := make(map[FaultKind]int)
	rapid.Check(t, func(t *rapid.T) {
		all := equalMessages(t)
		if r := checkEqual(t, all); !r.OK() {
			t.Fatalf("a clean run has faults:\n%v", r)
		}
		kind := Surplus
		for i, m := range all {
			if m.ack == nil || m.ack.Error != "" {
				continue
			}
			// An earlier message of that content pays for this one, too.
			for _, o := range all[:i] {
				if o.content == m.content && o.ack != nil && o.ack.Error == "" && o.ack.Offset >= 0 && o.ack.Partition == m.ack.Partition {
					m.copies, m.ack.Offset, kind = nil, o.ack.Offset, Unbacked
				}
			}
			if kind == Unbacked {
				break
			}
		}
		if kind == Surplus { // it shows where no other message of that content is absent
			m := rapid.SampledFrom(all).Draw(t, "doubles")
			for _, o := range all {
				if o.content == m.content && len(o.copies) == 0 {
					return
				}
			}
			m.copies = append(m.copies, audit.Place{Partition: 1, Offset: 1000})
		}
		planted[kind]++
		r := checkEqual(t, all)
		if len(r.Faults) != 1 || r.Faults[0].Kind != kind || r.Number(kind) != 1 {
			t.Fatalf("planted %s, found\n%v", kind, r)
		}
	})
	if len(planted) != 2 && !t.Failed() {
		t.Errorf("not every fault was planted: %v", planted)
	}
}
