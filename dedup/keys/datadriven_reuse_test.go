package keys

import (
	"fmt"
	"strconv"
	"testing"

	"github.com/cockroachdb/datadriven"
)

// loanDialogue plays one idempotent producer, and a process that keeps keys only in memory. Each
// command is about the last batch that was sent. Each letter is a record; capitals have no key.
type loanDialogue struct {
	table   *Table
	link    uint64
	letters string
	own     Slot
	verdict Verdict
}

// stamped returns the records of a batch with a producer id. Those without a key get one from their
// sequence.
func stamped(letters string, first int32) (all []Record) {
	for i, r := range letters {
		record := Record{Key: Key{uint64(r), 1}, Fingerprint: uint64(r)}
		if r < 'a' {
			record.Key[1] = 2 + uint64(first) + uint64(i)
		}
		all = append(all, record)
	}
	return all
}

func (d *loanDialogue) run(t *testing.T, td *datadriven.TestData) string {
	letters, args := "", map[string]int32{"offset": -1}
	for _, a := range td.CmdArgs {
		if len(a.Vals) == 0 {
			letters += a.Key
		} else if n, err := strconv.Atoi(a.Vals[0]); err == nil {
			args[a.Key] = int32(n)
		}
	}
	switch td.Cmd {
	case "send":
		d.letters, d.own = letters, Slot{ProducerID: 1, Epoch: int16(args["epoch"]), First: args["seq"]}
	case "kill":
		d.table = NewTable(NewWindow(16))
		return "ok\n"
	case "reconnect":
		d.link++
		return "ok\n"
	case "stored": // the broker's success
		d.table.Acknowledged(&d.verdict, stamped(d.letters, d.own.First), -1)
		return "ok\n"
	case "taken": // the broker refuses the slot
		d.table.Taken(d.verdict.Claim)
		return "ok\n"
	case "found": // the log holds these records in the slot
		d.table.Found(d.verdict.Claim, marksOf(letters), int64(args["offset"]))
	case "told": // the producer's last batch in the log has these records, and begins at this sequence
		last := Logged{Next: args["seq"] + int32(len(letters)), Records: stamped(letters, args["seq"])}
		d.table.Told(d.own, ProducerState{Known: true, Next: last.Next, Batches: []Logged{last}})
	case "unnamed": // the broker does not name the producer
		d.table.Told(d.own, ProducerState{})
	case "untold": // the broker will never tell
		d.table.NotTold(d.own)
	default:
		td.Fatalf(t, "unknown command %s", td.Cmd)
	}
	v, lacks := d.table.Borrow(stamped(d.letters, d.own.First), d.own, d.link, 0)
	switch d.verdict = v; {
	case lacks == LacksState:
		return "ask the broker about the producer\n"
	case lacks == LacksSlot:
		return "use a producer id of Oncegate's\n"
	case v.Claim == nil:
		return "stored already\n"
	case v.Sure:
		return fmt.Sprintf("write %s at sequence %d\n", written(d.letters, &v), v.Claim.Slot.First)
	}
	return fmt.Sprintf("write %s at sequence %d, then read the slot\n", written(d.letters, &v), v.Claim.Slot.First)
}

func marksOf(letters string) (marks []uint64) {
	for _, r := range letters {
		marks = append(marks, uint64(r))
	}
	return marks
}

// written returns the letters that a verdict says must be written.
func written(letters string, v *Verdict) (some string) {
	for _, i := range v.Write {
		some += letters[i : i+1]
	}
	return some
}
