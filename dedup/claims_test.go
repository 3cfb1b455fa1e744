package dedup

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"
)

// Whatever the table calls a duplicate is in the log. The producer sends, retries, raises its
// epoch, and starts again at 0 when the broker has forgotten it, as brokers before Kafka 2.5
// require. Answers come late and in any order. Windows are given away at any time.
func TestDuplicatesAreStored(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		h := &history{t: t, broker: newBroker(), cold: make(map[Key]Snapshot), leader: 1}
		h.table = NewTable(Options{
			Demote: func(s Snapshot) { h.cold[s.Key] = s },
			Recall: func(k Key) (Snapshot, bool) {
				s, ok := h.cold[k]
				delete(h.cold, k)
				return s, ok
			},
		})
		for range rapid.IntRange(1, 80).Draw(t, "steps") {
			h.step(rapid.IntRange(0, 15).Draw(t, "what"))
		}
	})
}

// history is what happens to one producer on one partition.
type history struct {
	t        *rapid.T
	table    *Table
	broker   *broker
	cold     map[Key]Snapshot
	leader   uint32
	epoch    int16
	next     int32
	contents uint32
	sent     []Batch // since the producer last started at 0
	up, down []answered
	story    []string
}

type answered struct {
	b      Batch
	code   int16
	offset int64
}

func (h *history) tell(format string, args ...any) {
	h.story = append(h.story, fmt.Sprintf(format, args...))
}

// pick removes one of the batches at random, and returns it.
func (h *history) pick(from *[]answered) (one answered, ok bool) {
	if len(*from) == 0 {
		return one, false
	}
	i := rapid.IntRange(0, len(*from)-1).Draw(h.t, "which")
	one = (*from)[i]
	*from = slices.Delete(*from, i, i+1)
	return one, true
}

func (h *history) step(what int) {
	switch what {
	case 0, 1, 2:
		h.contents++
		b := Batch{Topic: 1, ProducerID: 1, Epoch: h.epoch, First: h.next, Last: h.next + int32(h.contents%2), CRC: h.contents, Link: 1}
		h.next = b.Last + 1
		h.sent = append(h.sent, b)
		h.submit(b)
	case 3, 4:
		if len(h.sent) > 0 {
			b := h.sent[rapid.IntRange(0, len(h.sent)-1).Draw(h.t, "which")]
			b.Link = Link(rapid.IntRange(1, 3).Draw(h.t, "link"))
			h.submit(b)
		}
	case 5, 6, 7, 8:
		if one, ok := h.pick(&h.up); ok {
			h.judge(&one)
			h.down = append(h.down, one)
		}
	case 9, 10, 11:
		if one, ok := h.pick(&h.down); ok {
			h.answer(one)
		}
	case 12:
		if one, ok := h.pick(&h.down); ok {
			h.tell("the answer to %d is lost", one.b.CRC)
			h.table.Lost(&one.b, nil)
		}
	case 13:
		h.tell("%d windows are given away", h.table.Sweep(1, 100))
	case 14:
		h.tell("the broker restarts")
		h.broker.restart()
		h.leader++
	case 15:
		if rapid.Bool().Draw(h.t, "forgets") {
			h.tell("the broker forgets the producer")
			clear(h.broker.producers)
		} else {
			h.tell("the producer raises its epoch")
			h.epoch, h.next, h.sent = h.epoch+1, 0, nil
		}
	}
}

// judge lets the broker answer a batch. A broker that knows nothing of a producer accepts only
// sequence 0.
func (h *history) judge(one *answered) {
	if h.broker.producers[one.b.ProducerID] == nil && one.b.First != 0 {
		one.code = CodeUnknownProducerID
	} else {
		one.code, one.offset = h.broker.append(entry{pid: 1, epoch: one.b.Epoch, first: one.b.First, last: one.b.Last, content: one.b.CRC})
	}
	h.tell("the broker answers %d with %d @%d", one.b.CRC, one.code, one.offset)
}

func (h *history) answer(one answered) {
	h.tell("the answer to %d comes", one.b.CRC)
	if one.code == 0 {
		h.table.Stored(&one.b, one.offset, 0, nil)
		return
	}
	h.table.Failed(&one.b, one.code, 0, nil)
	if one.code == CodeUnknownProducerID && one.b.Epoch == h.epoch {
		// Batches on their way get the same answer. Their records get new sequences.
		for _, other := range slices.Concat(h.up, h.down) {
			h.table.Failed(&other.b, CodeUnknownProducerID, 0, nil)
		}
		h.tell("the producer starts again at 0")
		h.next, h.sent, h.up, h.down = 0, nil, nil, nil
		clear(h.broker.producers)
	}
}

func (h *history) submit(b Batch) {
	b.Leader = h.leader
	v := h.table.Submit(&b, 0)
	h.tell("%d is sent, epoch %d, sequence %d..%d, over %d: %+v", b.CRC, b.Epoch, b.First, b.Last, b.Link, v)
	switch v.Kind {
	case Forward:
		h.up = append(h.up, answered{b: b})
	case Duplicate:
		if !slices.ContainsFunc(h.broker.log, func(e entry) bool { return e.content == b.CRC && (v.Offset < 0 || v.Offset == e.offset) }) {
			h.t.Fatalf("called a duplicate, but the log does not hold it at that offset:\n  %s", strings.Join(h.story, "\n  "))
		}
	}
}
