package ids

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/cockroachdb/datadriven"
)

// sharedDialogue plays several Oncegates that share a store. Each batch may come through another
// one. Each id is one letter.
type sharedDialogue struct {
	store   sharedStore
	writers sharedSlots
	said    []*sharedBatch
	slots   int64
	updates []update // that the store has not got yet
}

type sharedBatch struct {
	letters   string
	partition int32
	table     *Table
	verdict   Verdict
}

func (b *sharedBatch) records() (all []Record) {
	for _, r := range b.letters {
		all = append(all, Record{ID: ID{uint64(r), 1}, Fingerprint: uint64(r)})
	}
	return all
}

func (d *sharedDialogue) run(t *testing.T, td *datadriven.TestData) string {
	letters, offset, partition := "", int64(-1), 0
	for _, a := range td.CmdArgs {
		if a.Key == "offset" {
			offset, _ = strconv.ParseInt(a.Vals[0], 10, 64)
		} else if a.Key == "partition" {
			partition, _ = strconv.Atoi(a.Vals[0])
		} else if a.Key[0] != '#' {
			letters += a.Key
		}
	}
	if td.Cmd == "send" {
		d.said = append(d.said, &sharedBatch{letters: letters, partition: int32(partition)})
		return d.submit(len(d.said))
	}
	if td.Cmd == "told" { // what was learnt reaches the store
		for _, n := range d.updates {
			d.store.settle(n)
		}
		d.updates = nil
		return d.holds()
	}
	n, err := strconv.Atoi(strings.TrimPrefix(td.CmdArgs[0].Key, "#"))
	if err != nil || n < 1 || n > len(d.said) {
		td.Fatalf(t, "%v does not name a batch", td.CmdArgs)
	}
	b := d.said[n-1]
	claim := b.verdict.Claim
	switch td.Cmd {
	case "again": // the batch is looked at once more
		return d.submit(n)
	case "refused": // a broker has refused the only copy of what was written for the batch
		d.writers[claim.Slot] = d.writers.of(claim.Slot).Leave()
		return fmt.Sprintf("writers of slot %d: %d\n", claim.Slot.ProducerID, d.writers[claim.Slot])
	case "stored": // a broker says that the records are stored that were written for the batch
		b.table.Acknowledged(&b.verdict, b.records(), offset)
	case "found": // the log holds these records in the slot that the batch was written to
		var fingerprints []uint64
		for _, r := range letters {
			fingerprints = append(fingerprints, uint64(r))
		}
		b.table.Found(claim, fingerprints, offset)
	default:
		td.Fatalf(t, "unknown command %s", td.Cmd)
	}
	b.table.Settled(claim, func(id ID, at Place, stored bool) {
		d.updates = append(d.updates, update{id, claim.Slot, at, stored})
	})
	return "ok\n"
}

func (d *sharedDialogue) submit(n int) string {
	b, mine := d.said[n-1], Slot{Partition: d.said[n-1].partition}
	records := b.records()
	if b.table == nil || !b.table.Continues(records) {
		d.slots++
		mine.ProducerID = d.slots
		var held []Held
		for _, r := range records {
			held = append(held, d.store.claim(r, mine))
		}
		b.table, _ = Shared(records, held, mine)
	}
	b.verdict = b.table.Submit(records, mine)
	v := &b.verdict
	if v.Claim == nil {
		return fmt.Sprintf("#%d is stored already, at %d\n", n, v.Offset(0, -1))
	}
	if slot := v.Claim.Slot; slot != mine {
		if d.writers[slot] = d.writers.of(slot).Join(slot.Partition != b.partition); d.writers[slot] == Closed {
			return fmt.Sprintf("#%d slot %d is closed\n", n, slot.ProducerID)
		}
	}
	what, then := "", ""
	for _, i := range v.Write {
		what += " " + b.letters[i:i+1]
	}
	if !v.Sure {
		then = ", then read the slot"
	}
	return fmt.Sprintf("#%d write%s into slot %d%s\n", n, what, v.Claim.Slot.ProducerID, then)
}

// holds returns what the store holds.
func (d *sharedDialogue) holds() string {
	var lines []string
	for id, h := range d.store {
		if h.Stored {
			lines = append(lines, fmt.Sprintf("%c is stored at %d\n", rune(id[0]), h.Place.Offset))
		} else {
			lines = append(lines, fmt.Sprintf("%c is pending in slot %d\n", rune(id[0]), h.Slot.ProducerID))
		}
	}
	slices.Sort(lines)
	return strings.Join(lines, "")
}
