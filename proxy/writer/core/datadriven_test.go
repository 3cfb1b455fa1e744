package core

import (
	"fmt"
	"strings"
	"testing"

	"github.com/cockroachdb/datadriven"
)

// The dialogues in testdata are the rules. "new" begins with a writer that has no state. "part" adds parts with one
// record each; a name that ends in z stands for a compressed one. "respond" gives the response to an attempt. After each command, the writer sends what it may.
func TestRules(t *testing.T) {
	t.Parallel()
	datadriven.Walk(t, "testdata", func(t *testing.T, path string) {
		datadriven.RunTest(t, path, new(dialogue).run)
	})
}

type dialogue struct {
	w           Writer[string, struct{}]
	now         int64
	id          int64
	epoch       int16
	leaderless  Leaderless
	unreachable Unreachable
	out         []string
}

var (
	codes = map[string]int16{
		"NONE": 0, "REQUEST_TIMED_OUT": 7, "NOT_LEADER_OR_FOLLOWER": 6, "MESSAGE_TOO_LARGE": 10, "NOT_ENOUGH_REPLICAS": 19,
		"NOT_ENOUGH_REPLICAS_AFTER_APPEND": 20,
		"OUT_OF_ORDER_SEQUENCE_NUMBER":     45, "UNKNOWN_PRODUCER_ID": 59, "INVALID_RECORD": 87,
		"UNKNOWN_SERVER_ERROR": -1, "UNKNOWN_TOPIC_OR_PARTITION": 3, "UNSUPPORTED_FOR_MESSAGE_FORMAT": 43, "POLICY_VIOLATION": 44,
	}
	outcomes = map[Outcome]string{Stored: "stored", NotStored: "not stored", InDoubt: "in doubt", Unstamped: "waits again"}
)

func (d *dialogue) run(t *testing.T, td *datadriven.TestData) string {
	number := func(key string, otherwise int) int {
		td.MaybeScanArgs(t, key, &otherwise)
		return otherwise
	}
	remembered := int64(alwaysRemembers)
	if td.HasArg("old") {
		remembered = 0
	}
	code := "NONE"
	td.MaybeScanArgs(t, "code", &code)
	d.out = nil
	switch td.Cmd {
	case "new":
		*d = dialogue{id: 7, epoch: -1}
		d.w.Retries, d.w.TrustsOffsets = !td.HasArg("no-retries"), td.HasArg("no-retries")
	case "part", "inherit":
		for i, name := range strings.Fields(td.Input) {
			p := Part[string]{Part: name, Records: int32(number("records", 1)), Bytes: number("bytes", 100), Remembered: remembered}
			p.Acks = int16(number("acks", -1))
			if strings.HasSuffix(name, "z") {
				p.Codec = 2
			}
			if p.Acks == 0 {
				p.Acks, p.Acks0 = -1, true
			}
			p.MayLower = td.HasArg("raised")
			p.NeedsMark = td.HasArg("mark") && td.Cmd == "part"
			if td.HasArg("rule") {
				p.Origin = Filtered
			}
			if td.Cmd == "inherit" {
				p.Origin, p.Stamp, p.Before = Inherited, Stamp{3, 0, int32(number("seq", 0) + i)}, int32(i)
			}
			if td.Cmd == "inherit" && td.HasArg("mark") {
				p.Stamp.ProducerID = -1
			}
			if td.HasArg("alone") {
				p.Before = 0
			}
			if td.HasArg("refill") {
				p.Origin = Refill
			}
			d.w.Add(p)
		}
	case "wait":
		d.now += int64(number("ms", 0)) * millisecond
	case "followers":
		d.w.FollowersLag = td.HasArg("lag")
	case "respond":
		r := response{Code: codes[code], Offset: int64(number("offset", -1)), Lost: td.HasArg("lost")}
		if i := number("blames", -1); i >= 0 {
			r.Invalid = []int32{int32(i)}
		}
		if d.w.Respond(Ticket(number("to", 0)), r, d.now) {
			d.out = append(d.out, "find the leader")
		}
	case "put":
		d.w.Put(Part[string]{Part: "slot", Acks: -1, Acks0: number("acks", -1) == 0, Records: 1, Remembered: remembered, Stamp: Stamp{9, 0, int32(number("seq", 0))}})
	case "release":
		outcomeOf := make(map[string]Outcome)
		for key, o := range map[string]Outcome{"stored": Stored, "refused": NotStored, "passed": Unstamped} {
			arg, _ := td.Arg(key)
			for _, name := range arg.Vals {
				outcomeOf[name] = o
			}
		}
		d.w.EndFilter(func(p *Part[string]) Outcome { return outcomeOf[p.Part] }, number("limit", 0), d.now)
		if td.HasArg("fail") {
			d.w.Fail(response{Code: 7})
		}
	case "denied":
		d.leaderless.Denied(int32(number("by", 0)), d.now)
	case "metadata":
		if d.failsAfterLookup(t, td, int32(number("leader", NoLeader)), number("acks", -1) == 0) {
			return "the client gets an error"
		}
		return "the writer waits"
	case "lookups":
		for i := range number("n", 1) {
			d.now += 1000 * millisecond
			if d.failsAfterLookup(t, td, int32(number("leader", NoLeader)), number("acks", -1) == 0) {
				return fmt.Sprintf("the client gets an error after %d s", i)
			}
		}
		return "the writer waits"
	case "fail":
		if td.HasArg("reserve") {
			for _, p := range d.w.Reserve() {
				d.out = append(d.out, fmt.Sprintf("%s gets sequence number %d", p.Part, p.Stamp.First))
			}
		}
		d.w.Fail(response{Code: 7})
	case "found":
		d.w.Found(d.w.Unsettled()[0].Stamp, response{Code: codes[code], Offset: int64(number("offset", -1))})
	case "unreadable":
		d.w.NotFound(d.w.Unsettled()[0].Stamp, Unreadable)
	case "absent":
		d.w.NotFound(d.w.Unsettled()[0].Stamp, Absent)
	default:
		t.Fatalf("unknown command %s", td.Cmd)
	}
	d.goOn()
	return strings.Join(d.out, "\n")
}

func (d *dialogue) failsAfterLookup(t *testing.T, td *datadriven.TestData, leader int32, isAcks0 bool) bool {
	d.leaderless.Named(leader, d.now)
	var waited int64
	td.MaybeScanArgs(t, "waited-ms", &waited)
	d.unreachable.Named(leader, td.HasArg("out-of-reach"), waited*millisecond, d.now)
	parts := Waiting{Acks0: isAcks0, HaveKeys: func() bool { return !td.HasArg("keyless") }}
	others := Others{InTopic: td.HasArg("others-lead"), OnConnection: td.HasArg("others-wait"), AreHeldUp: td.HasArg("others-wait")}
	return d.leaderless.Decide(parts, others, td.HasArg("redpanda"), d.now) || d.unreachable.MustFail(parts, others, d.now)
}

func (d *dialogue) goOn() {
	for _, a := range d.w.Answers() {
		line := a.Part + " " + outcomes[a.Outcome]
		if a.Filtered {
			line += " by the filter"
		} else if a.Outcome == Stored {
			line += fmt.Sprint(" at ", a.Response.Offset+int64(a.Before))
			if a.StampRefusal != 0 {
				line += ", so the broker refuses stamps"
			}
		} else if a.Response.Code != 0 {
			line += fmt.Sprint(", error ", a.Response.Code)
		}
		d.out = append(d.out, line)
	}
	switch d.w.Need() {
	case Search:
		if pause := d.w.SearchPause(); pause > 0 {
			d.out = append(d.out, fmt.Sprintf("wait %d ms", pause/millisecond))
		}
		line := "search the log"
		if from := d.w.SearchFrom(); from >= 0 {
			line += fmt.Sprint(" from offset ", from)
		}
		d.out = append(d.out, line)
	case Filter:
		parts, notBefore := d.w.BeginFilter(d.now)
		line := "the filter takes"
		for _, p := range parts {
			line += " " + p.Part
		}
		if parts == nil {
			line = fmt.Sprintf("wait %d ms", (notBefore-d.now)/millisecond)
		}
		d.out = append(d.out, line)
	case ProducerID:
		d.id++
		fallthrough
	case Epoch:
		d.epoch++
		d.w.Begin(d.id, d.epoch)
	}
	for {
		plan := d.w.Plan(d.now)
		if plan.NotBefore > 0 {
			d.out = append(d.out, fmt.Sprintf("wait %d ms", (plan.NotBefore-d.now)/millisecond))
		}
		if plan.Parts == nil {
			return
		}
		if plan.MustLook {
			d.w.Look(plan)
			d.goOn()
			return
		}
		line := fmt.Sprintf("#%d send", d.w.Send(plan, d.now))
		for _, p := range plan.Parts {
			line += " " + p.Part
		}
		s := plan.Parts[0].Stamp
		if plan.Bare {
			line += " without a stamp"
		} else if s.IsMark() {
			line += fmt.Sprintf(" with the mark %d/%d", s.Epoch, s.First)
		} else {
			line += fmt.Sprintf(" as %d/%d/%d", s.ProducerID, s.Epoch, s.First)
		}
		if plan.Acks != -1 {
			line += fmt.Sprint(" with acks=", plan.Acks)
		}
		d.out = append(d.out, line)
	}
}
