package outbox

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/cockroachdb/datadriven"
)

var codes = map[string]int16{"NONE": 0, "NOT_LEADER": 6, "TOO_LARGE": 10, "NOT_ENOUGH_REPLICAS": 19, "DUPLICATE_SEQUENCE": 46, "INVALID_RECORD": 87}

// dialogue has a topic with three partitions. A batch takes four messages, a request five, and the patience is 25.
type dialogue struct {
	box     *Outbox[rune]
	calls   map[string]*Call
	flights map[string]*Request[rune]
	now     int64
	out     strings.Builder
}

// Each line of a case's input is an event. The output has the calls that end, and the requests that go next.
func TestRules(t *testing.T) {
	t.Parallel()
	datadriven.RunTest(t, "testdata/rules.txt", func(t *testing.T, td *datadriven.TestData) string {
		cfg := Config{BatchBytes: 4, RequestBytes: 5, Patience: 25, IsIdempotent: td.Cmd == "idempotent"}
		d := dialogue{box: New[rune](cfg, 3), calls: make(map[string]*Call), flights: make(map[string]*Request[rune])}
		for line := range strings.Lines(td.Input) {
			words := strings.Fields(line)
			d.play(words[0], words[1:])
			d.send()
		}
		return d.out.String()
	})
}

func (d *dialogue) play(event string, args []string) {
	switch event {
	case "add":
		c := &Call{OnEnd: func(err error) { fmt.Fprintf(&d.out, "%s ends: %v\n", args[1], err) }}
		d.calls[args[1]] = c
		for _, m := range args[1] {
			d.box.Add(c, int32(args[0][0]-'0'), m, 1, d.now)
		}
	case "leaders":
		d.box.SetLeaders(func(p int32) string { return strings.Trim(args[p], "-") }, errors.New("no leader"))
	case "withdraw":
		d.box.Withdraw(d.calls[args[0]], errors.New("withdrawn"))
	case "time":
		fmt.Sscan(args[0], &d.now)
		d.box.Expire(d.now, errors.New("silence"))
	default: // a broker's response
		for _, b := range d.flights[event].Batches {
			if code, ok := codes[args[0]]; ok {
				d.box.Answered(&b, code, errors.New(args[0]), d.now)
			} else {
				d.box.Lost(&b, errors.New(args[0]))
			}
		}
		delete(d.flights, event)
	}
}

func (d *dialogue) send() {
	isBusy := func(leader string) bool { return d.flights[leader] != nil }
	for req := d.box.Next(isBusy); req != nil; req = d.box.Next(isBusy) {
		d.flights[req.Leader] = req
		fmt.Fprintf(&d.out, "to %s:", req.Leader)
		for _, b := range req.Batches {
			fmt.Fprintf(&d.out, " %s@%d", string(b.Messages), b.Sequence)
			if b.IsLarge {
				d.out.WriteString(" (large)")
			}
		}
		d.out.WriteString("\n")
	}
}

func TestAHugeMessageEndsWithItsCall(t *testing.T) {
	for size, want := range map[int]bool{5: false, 6: true} {
		box, call := New[rune](Config{BatchBytes: 4, RequestBytes: 5}, 1), &Call{OnEnd: func(error) {}}
		box.SetLeaders(func(int32) string { return "A" }, nil)
		box.Add(call, 0, 'a', size, 0)
		req := box.Next(func(string) bool { return false })
		before := box.MustAbort(req)
		box.Withdraw(call, errors.New("withdrawn"))
		if after := box.MustAbort(req); before || after != want {
			t.Errorf("%d bytes: %t before, and %t after", size, before, after)
		}
	}
}
