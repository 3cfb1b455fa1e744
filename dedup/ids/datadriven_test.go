package ids

import (
	"fmt"
	"strconv"
	"strings"
	"testing"

	"github.com/cockroachdb/datadriven"
)

// The dialogues in testdata are the rules. "send" is a batch of some client. Its records are
// words, and each word is its record's id. A word that begins with a dash is a record without
// an id. In a:1, the id is a, and the exact content is 1; in a/1 the content is not exact. The expected text is the table's decision.
func TestRules(t *testing.T) {
	datadriven.Walk(t, "testdata", func(t *testing.T, path string) {
		if strings.Contains(path, "shared") {
			d := &sharedDialogue{store: make(sharedStore), writers: make(sharedSlots)}
			datadriven.RunTest(t, path, func(t *testing.T, td *datadriven.TestData) string { return d.run(t, td) })
			return
		}
		if strings.Contains(path, "memory") {
			datadriven.RunTest(t, path, (&memoryDialogue{m: NewMemory(6, 0)}).run)
			return
		}
		d := &dialogue{table: NewTable(NewWindow(4))}
		datadriven.RunTest(t, path, func(t *testing.T, td *datadriven.TestData) string { return d.run(t, td) })
	})
}

// dialogue plays the caller of a table, as the text says.
type dialogue struct {
	table *Table
	said  []*said
	slots int64
}

// said is a batch of the dialogue: #1, #2 and so on.
type said struct {
	words     []string
	records   []Record
	partition int32
	verdict   Verdict
}

// parse returns the record that a word stands for.
func parse(word string) Record {
	if at := strings.IndexAny(word, ":/"); at > 0 {
		r := parse(word[:at])
		// All contents have the same Sum, unless they differ in length.
		if r.Sum, r.LongSum = Exact(parse(word[at+1:]).Fingerprint<<16 | uint64(len(word)-at)); word[at] == '/' {
			r.LongSum = LongSum{}
		}
		return r
	}
	sum := uint64(0)
	for _, c := range []byte(word) {
		sum = sum*257 + uint64(c)
	}
	if word[0] == '-' {
		return Record{Fingerprint: sum}
	}
	return Record{ID: ID{sum, 1}, Fingerprint: sum}
}

func (d *dialogue) run(t *testing.T, td *datadriven.TestData) string {
	var words []string
	partition, offset, before := int64(0), int64(-1), int64(0)
	for _, a := range td.CmdArgs {
		to := map[string]*int64{"partition": &partition, "offset": &offset, "before": &before}[a.Key]
		switch {
		case len(a.Vals) == 0:
			words = append(words, a.Key)
		case to == nil:
			td.Fatalf(t, "unknown argument %s", a.Key)
		default:
			*to, _ = strconv.ParseInt(a.Vals[0], 10, 64)
		}
	}
	switch td.Cmd {
	case "send":
		s := &said{words: words, partition: int32(partition)}
		for _, w := range words {
			s.records = append(s.records, parse(w))
		}
		d.said = append(d.said, s)
		return d.submit(s)
	case "sweep": // a second passes; what was stored before a time is forgotten
		d.table.stored.Sweep(before+10, before)
		return fmt.Sprintf("%d ids are known, %d were dropped early\n", d.table.stored.Len(), d.table.stored.dropped)
	}
	n, err := strconv.Atoi(strings.TrimPrefix(words[0], "#"))
	if err != nil || n < 1 || n > len(d.said) {
		td.Fatalf(t, "%v does not name a batch", words)
	}
	s := d.said[n-1]
	switch td.Cmd {
	case "stored": // a broker says that the records are stored that were written for the batch
		d.table.Acknowledged(&s.verdict, s.records, offset)
		if s.verdict.Last {
			return fmt.Sprintf("#%d is stored at %d\n", n, s.verdict.Offset(s.partition, offset))
		}
		return d.submit(s)
	case "failed": // an error, or a broken connection; the table need not know
		return fmt.Sprintf("%d ids are pending\n", d.table.Pending())
	case "refused": // a broker has refused the only copy of what was written for the batch
		d.table.Refused(s.verdict.Claim)
		return fmt.Sprintf("%d ids are pending\n", d.table.Pending())
	case "taken": // a broker says that the slot is full, or out of order
		d.table.Taken(s.verdict.Claim)
		return "ok\n"
	case "found": // the log holds these records in the slot that the batch was written to
		var logged []Record
		for _, w := range words[1:] {
			logged = append(logged, parse(w))
		}
		d.table.Holds(s.verdict.Claim, logged, offset)
		return d.submit(s)
	case "repeats": // what is left out of the batch
		text := ""
		for r := range s.verdict.Repeats() {
			text += fmt.Sprintf("%s is at %d/%d, conflicts: %t\n", s.words[r.Index], r.Original.Partition, r.Original.Offset, r.Conflicts)
		}
		return text
	}
	td.Fatalf(t, "unknown command %s", td.Cmd)
	return ""
}

func (d *dialogue) submit(s *said) string {
	d.slots++
	s.verdict = d.table.Submit(s.records, Slot{Partition: s.partition, ProducerID: d.slots})
	v := &s.verdict
	n := 1
	for d.said[n-1] != s {
		n++
	}
	if r := v.Refusal; r != nil {
		return fmt.Sprintf("#%d is refused for its records %v; %d of their slots are open, %d ids are pending\n", n, r.Records, len(r.Pending), d.table.Pending())
	}
	if v.Claim == nil {
		return fmt.Sprintf("#%d is stored already, at %d\n", n, v.Offset(s.partition, -1))
	}
	var words []string
	for _, i := range v.Write {
		words = append(words, s.words[i])
	}
	where := "a new slot"
	if v.Claim.Slot.ProducerID != d.slots {
		where = fmt.Sprintf("the old slot %d", v.Claim.Slot.ProducerID)
	} else {
		where += fmt.Sprintf(", %d", d.slots)
	}
	then := ""
	if !v.Sure {
		then = ", then read the slot"
	}
	return fmt.Sprintf("#%d write %v into %s%s\n", n, words, where, then)
}
