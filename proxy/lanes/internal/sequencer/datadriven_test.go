package sequencer

import (
	"fmt"
	"strconv"
	"strings"
	"testing"

	"github.com/cockroachdb/datadriven"

	"github.com/oncegate/oncegate/internal/kafka/produceerr"
)

// The dialogues in testdata are the rules. Each is about one producer at a time, which "lease" begins.
// "batch" asks for a slot, and "offer" asks whether a session gets the producer from the pool. The
// other commands report events.
func TestRules(t *testing.T) {
	t.Parallel()
	datadriven.Walk(t, "testdata", func(t *testing.T, path string) {
		d := &dialogue{topics: &dropped{}}
		datadriven.RunTest(t, path, d.run)
	})
}

// dialogue plays the caller of a producer, as the text says.
type dialogue struct {
	producer       Producer
	topics         *dropped
	connGeneration uint64
	turns          []turn // #1, #2 and so on
}

type turn struct {
	counter *Counter
	write   Write
}

// dropped holds the handles of a cluster that are out of use.
type dropped map[uint32]bool

func (d *dropped) InUse(handle uint32) bool { return !(*d)[handle] }

var codes = map[string]int16{
	"NONE": 0, "UNKNOWN_TOPIC_OR_PARTITION": 3, "NOT_LEADER_OR_FOLLOWER": 6, "REQUEST_TIMED_OUT": 7, "NOT_ENOUGH_REPLICAS": 19,
	"OUT_OF_ORDER_SEQUENCE_NUMBER": 45, "UNKNOWN_PRODUCER_ID": 59,
}

func (d *dialogue) run(t *testing.T, td *datadriven.TestData) string {
	number := func(key string, otherwise int) int {
		td.MaybeScanArgs(t, key, &otherwise)
		return otherwise
	}
	p, at := &d.producer, Partition{uint32(number("topic", 1)), int32(number("partition", 0))}
	need := &Need{Topics: d.topics, Version: uint64(number("version", len(*d.topics))), ConnGeneration: d.connGeneration, ByID: td.HasArg("by-id")}
	if need.Passthrough = td.MaybeScanArgs(t, "user", &need.User); need.Passthrough {
		need.Confirmed = map[uint32]struct{}{at.Topic: {}}
	}
	switch td.Cmd {
	case "lease":
		witness := uint32(0)
		if need.Passthrough {
			witness = at.Topic
		}
		d.producer = New(need, witness)
	case "batch":
		if !p.Suits(need) {
			return "needs another id"
		}
		l := p.Take(at)
		if l == nil {
			return "no counter"
		}
		d.turns = append(d.turns, turn{l, Write{Records: int32(number("records", 1)), PendingIDs: td.HasArg("keys"), From: int64(number("from", 0))}})
		return fmt.Sprintf("#%d seq=%d", len(d.turns), l.Next())
	case "answer", "lost":
		return d.end(t, td)
	case "parked":
		if first, from, ok := p.Parked(at); ok {
			return fmt.Sprintf("seq=%d from=%d", first, from)
		}
		return "no"
	case "filled":
		p.Filled(at, int32(number("seq", 0)), int32(number("records", 1)))
	case "reusable":
		return map[bool]string{true: "yes", false: "no"}[p.Reusable()]
	case "offer":
		return []string{Give: "give", Keep: "keep", Drop: "drop"}[p.Offer(need)]
	case "drop-handle":
		(*d.topics)[at.Topic] = true
	case "lose-contact":
		d.connGeneration++
	case "another-cluster":
		d.topics = &dropped{}
	default:
		td.Fatalf(t, "unknown command %s", td.Cmd)
	}
	return "ok"
}

// end carries out "answer #N CODE" or "lost #N".
func (d *dialogue) end(t *testing.T, td *datadriven.TestData) string {
	n, err := strconv.Atoi(strings.TrimPrefix(td.CmdArgs[0].Key, "#"))
	if err != nil {
		td.Fatalf(t, "%v", err)
	}
	one, fate := d.turns[n-1], produceerr.RetireProducerID
	if td.Cmd == "answer" {
		code, ok := codes[td.CmdArgs[1].Key]
		if !ok {
			td.Fatalf(t, "unknown error %s", td.CmdArgs[1].Key)
		}
		a := produceerr.Response{Code: code, Offset: -1}
		if one.write.PendingIDs {
			a.Slot = produceerr.Mixed
		}
		fate = produceerr.Of(a).Producer
	}
	one.write.Open = td.HasArg("missed")
	if d.producer.End(one.counter, one.write, fate); d.producer.IsRetired() {
		return "retired"
	}
	return "ok"
}
