package emulate

import (
	"fmt"
	"strconv"
	"strings"
	"testing"

	"github.com/cockroachdb/datadriven"
)

// The dialogues in testdata are the rules. "batch" submits a batch, and the expected text is the
// verdict. The other commands report events. If they answer a question, the batch that asked is
// submitted again, and its new verdict is printed.
func TestRules(t *testing.T) {
	datadriven.Walk(t, "testdata", func(t *testing.T, path string) {
		d := &dialogue{}
		d.partition.Open(100, 0)
		datadriven.RunTest(t, path, func(t *testing.T, td *datadriven.TestData) string { return d.run(t, td) })
	})
}

// dialogue plays the caller of a partition, as the text says.
type dialogue struct {
	partition Partition
	said      []said
	now       int64
}

// said is a batch of the dialogue: #1, #2 and so on.
type said struct {
	Batch
	isNew   bool
	verdict Verdict
}

func (d *dialogue) run(t *testing.T, td *datadriven.TestData) string {
	b := said{ProducerID: 7, isNew: true}
	offset, slow := int64(-1), int64(0)
	n := len(d.said)
	for _, a := range td.CmdArgs {
		if number, ok := strings.CutPrefix(a.Key, "#"); ok {
			n, _ = strconv.Atoi(number)
			continue
		}
		if a.Key == "known-elsewhere" {
			b.isNew = false
			continue
		}
		if a.Key == "slowly" { // the broker has stood still for a while
			slow = 5 * Settle
			continue
		}
		first, last, _ := strings.Cut(a.Vals[0], "..")
		value, err := strconv.ParseInt(first, 10, 64)
		if err != nil {
			td.Fatalf(t, "%s: %v", a, err)
		}
		switch a.Key {
		case "pid":
			b.ProducerID = value
		case "epoch":
			b.Epoch = int16(value)
		case "seq":
			end, _ := strconv.ParseInt(last, 10, 32)
			b.First, b.Last = int32(value), int32(end)
		case "offset":
			offset = value
		default:
			td.Fatalf(t, "unknown argument %s", a.Key)
		}
	}
	if td.Cmd == "batch" {
		d.said = append(d.said, b)
		return d.submit(len(d.said))
	}
	switch td.Cmd {
	case "later":
		d.now += Settle
		return "ok\n"
	case "idle": // for a long time
		d.now += 1000 * Settle
		return fmt.Sprintf("forgot producers up to %d\n", d.partition.Sweep(d.now))
	}
	at := &d.said[n-1]
	switch td.Cmd {
	case "stored":
		d.partition.Stored(at.Batch, offset, d.now)
		return "ok\n"
	case "lost", "unclear-answer":
		d.partition.Lost(at.Batch, td.Cmd == "unclear-answer", d.now)
		return "ok\n"
	case "found":
		d.partition.Found(at.verdict.Batch, offset, d.now)
	case "interrupted":
		d.partition.Interrupted(at.verdict.Batch, offset)
	case "absent":
		if at.verdict.Kind == Answer {
			d.partition.Forget(at.Batch, d.now)
		} else {
			began := max(d.now, at.verdict.At)
			d.now = began + slow
			d.partition.Absent(at.verdict.Batch, offset, began, d.now)
		}
	default:
		td.Fatalf(t, "unknown command %s", td.Cmd)
	}
	return d.submit(n)
}

func (d *dialogue) submit(n int) string {
	b := &d.said[n-1]
	b.verdict = d.partition.Submit(b.Batch, b.isNew, d.now)
	v := &b.verdict
	which := fmt.Sprintf("%d..%d", v.Batch.First, v.Batch.Last)
	switch {
	case v.Kind == Write:
		return fmt.Sprintf("#%d write\n", n)
	case v.Kind == Search:
		wait := ""
		if v.At > d.now {
			wait = "wait, then "
		}
		from := fmt.Sprintf("from %d on", v.Offset)
		if v.Offset < 0 {
			from = "from its time on"
		}
		return fmt.Sprintf("#%d %ssearch the log for %s, %s\n", n, wait, which, from)
	case v.Code == codeNone:
		return fmt.Sprintf("#%d stored at %d, if %s is there\n", n, v.Offset, which)
	}
	name := map[int16]string{codeOutOfOrderSequence: "OUT_OF_ORDER_SEQUENCE_NUMBER", codeInvalidProducerEpoch: "INVALID_PRODUCER_EPOCH"}[v.Code]
	if v.Kind == Refuse {
		return fmt.Sprintf("#%d %s\n", n, name)
	}
	return fmt.Sprintf("#%d %s, if %s is at %d\n", n, name, which, v.Offset)
}
