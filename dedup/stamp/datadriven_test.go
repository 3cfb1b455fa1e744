package stamp

import (
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/cockroachdb/datadriven"
)

// The dialogues in testdata are the rules. "send" is a batch of a client. Its records are
// words. A record may have a key (key:value) and a timestamp (value@7), which is 1 otherwise. The expected text is
// the table's decision. A batch that has to wait is submitted again after each event.
func TestRules(t *testing.T) {
	datadriven.Walk(t, "testdata", func(t *testing.T, path string) {
		d := &dialogue{table: NewTable()}
		datadriven.RunTest(t, path, func(t *testing.T, td *datadriven.TestData) string { return d.run(t, td) })
	})
}

// dialogue plays the caller of a table, as the text says.
type dialogue struct {
	table  *Table
	firsts Firsts
	said   []*said
	out    strings.Builder
	topic  string // its policy, if the dialogue is about that
}

// said is a batch of the dialogue: #1, #2 and so on.
type said struct {
	gone bool
	Batch
	n       int
	records []Record
	words   []string
	sent    []Record // those of records that went upstream
	waiting bool
	tail    *Tail
	fills   []Verdict // those that aren't Whole, and have no answer yet
	seen    []*Copy   // see Question.Seen
	from    int64     // of the last Read verdict
}

// digest stands in for a real digest. Its result can be computed by hand.
func digest(word string) (sum uint64) {
	for _, c := range []byte(word) {
		sum = sum*257 + uint64(c)
	}
	return sum
}

func parse(word string) Record {
	content, at, timed := strings.Cut(word, "@")
	r := Record{Sum: digest(content), Time: 1}
	if key, _, ok := strings.Cut(content, ":"); ok {
		r.Key = digest(key)
	}
	if timed {
		r.Time, _ = strconv.ParseInt(at, 10, 64)
	}
	return r
}

func (d *dialogue) runFirsts(command string, place Place, link Link, words []string) string {
	var records []Record
	for _, w := range words {
		records = append(records, parse(w))
	}
	switch {
	case command == "first":
		d.firsts.Add(place, link, records)
		return "ok\n"
	case d.firsts.TakeRetryOf(place, link, records):
		return "drop\n"
	}
	return "new\n"
}

func (d *dialogue) run(t *testing.T, td *datadriven.TestData) string {
	place := Place{Client: "app", Topic: 1}
	offset := int64(-1)
	var link Link
	var words []string
	for _, a := range td.CmdArgs {
		switch {
		case len(a.Vals) == 0:
			words = append(words, a.Key)
		case a.Key == "client":
			place.Client = a.Vals[0]
		case a.Key == "connection":
			link = Link(digest(a.Vals[0]))
		case a.Key == "offset":
			offset, _ = strconv.ParseInt(a.Vals[0], 10, 64)
		default:
			td.Fatalf(t, "unknown argument %s", a.Key)
		}
	}
	d.out.Reset()
	if td.Cmd == "ask" { // submit, before it is sure that the topic is still the same
		var records []Record
		for _, w := range words {
			records = append(records, parse(w))
		}
		return map[Kind]string{New: "new\n", Wait: "wait\n", Confirm: "confirm\n"}[d.table.Submit(Question{Place: place, Records: records}).Kind]
	}
	if td.Cmd == "other" { // the client writes these records in a batch that isn't submitted
		var records []Record
		for _, w := range words {
			records = append(records, parse(w))
		}
		d.table.Replace(place, records)
		return "ok\n"
	}
	if td.Cmd == "first" || td.Cmd == "behind" { // see testdata/tunnel.txt
		return d.runFirsts(td.Cmd, place, link, words)
	}
	if td.Cmd == "topic" { // from now on, the topic may be compacted
		d.topic = words[0]
		return "ok\n"
	}
	if td.Cmd == "send" || td.Cmd == "late" || td.Cmd == "hasty" { // late: the client has closed the connection; hasty: without waiting
		s := &said{gone: td.Cmd != "send", Place: place, Link: link, LeftEarly: td.Cmd == "hasty", n: len(d.said) + 1, words: words}
		for _, w := range words {
			s.records = append(s.records, parse(w))
		}
		if d.topic != "" {
			s.tail = new(Tail)
		}
		d.said = append(d.said, s)
		d.submit(s)
		return d.out.String()
	}
	n, err := strconv.Atoi(strings.TrimPrefix(words[0], "#"))
	if err != nil || n < 1 || n > len(d.said) {
		td.Fatalf(t, "%v does not name a batch", words)
	}
	s := d.said[n-1]
	switch td.Cmd {
	case "stored": // a broker says that the batch is stored
		d.table.Answer(&s.Batch, Stored, offset)
	case "unknown": // the connection broke, or the error may have come after the append
		d.table.Answer(&s.Batch, Unknown, -1)
	case "refused":
		d.table.Refuse(&s.Batch)
	case "missed", "left": // the client surely got no success for the batch; left: it has not waited for one
		s.LeftEarly = s.LeftEarly || td.Cmd == "left"
		if d.table.Miss(&s.Batch, int64(n)) {
			d.table.Read(s.Copy, s.sent)
		}
	case "told": // the client may have the success for the batch
		d.table.End(s.Claims)
		d.table.Acknowledge(s.Place, s.records, s.Offset, s.Claims...)
	case "filled": // the records that were written into the batch's slot again are stored
		d.filled(s.Copy, Stored, offset)
	case "taken": // the broker says that the slot can't be filled any more
		d.filled(s.Copy, Taken, -1)
	case "found": // the log holds the whole batch, or these records
		held := s.Copy.Records
		if len(words) > 1 {
			held = nil
			for _, w := range words[1:] {
				if w == "-" { // compaction has removed it
					held = append(held, Record{})
				} else {
					held = append(held, parse(w))
				}
			}
		}
		d.table.Find(s.Copy, held, offset)
	case "uncommitted": // the log holds the whole batch, above the high watermark
		d.table.Find(s.Copy, s.Copy.Records, offset)
		d.table.OnlyAtLeader(s.Copy)
	case "absent": // the log does not hold the batch
		if d.table.TakeAttempt(s.Copy, d.said[len(d.said)-1].records) != nil {
			fmt.Fprintf(&d.out, "send the attempt of #%d again\n", n)
		} else {
			d.table.Find(s.Copy, nil, -1)
		}
	case "shared": // like missed, for a batch whose slot a retry may only read
		s.State = Taken
		d.table.Miss(&s.Batch, int64(n))
		d.table.Read(s.Copy, s.sent)
	case "held": // such a batch has got no response, and may still arrive
		d.table.KeepAttempt(s.Copy, []byte("batch"), int64(n), math.MaxInt)
	case "ends": // the broker tells the topic's policy, if it may, and the end of the log
		s.tail.Asked(map[string]Policy{"keeps": Keeps, "compacts": Compacts, "untold": Untold}[d.topic], offset)
	case "read": // the log holds these records; "-" is an offset without one, and "?" can't be decoded
		s.tail.Begin(s.records, s.from)
		for i, w := range words[1:] {
			if at := s.from + int64(i); w == "?" {
				s.tail.Hide(at + 1)
			} else if w != "-" {
				s.tail.Add(at, parse(w))
			}
		}
	case "again": // the batch is submitted again without any news
	case "forbidden": // the log may not be read; it starts at the offset
		s.tail.Forbid(offset)
	default:
		td.Fatalf(t, "unknown command %s", td.Cmd)
	}
	for _, s := range d.said {
		if s.waiting {
			d.submit(s)
		}
	}
	if d.out.Len() == 0 {
		return "ok\n"
	}
	return d.out.String()
}

// filled reports the answer to a write into a copy's slot.
func (d *dialogue) filled(c *Copy, state State, offset int64) {
	for _, s := range d.said {
		if i := slices.IndexFunc(s.fills, func(v Verdict) bool { return v.Copy == c }); i >= 0 {
			d.table.Filled(s.fills[i], state, offset)
			s.fills = slices.Delete(s.fills, i, i+1)
			return
		}
	}
	d.table.Learn(c, state, offset)
}

func (d *dialogue) submit(s *said) {
	v := d.table.Submit(Question{Place: s.Place, Records: s.records, Gone: s.gone, LeftEarly: s.LeftEarly, Link: s.Link, Sure: true, Seen: s.seen, Tail: s.tail})
	s.waiting = v.Kind == Wait || v.Kind == Ask || v.Kind == Read || v.Kind == Search || v.Kind == Fill && !v.Whole
	claimed := func(i int) bool { return i < len(v.Claims) && v.Claims[i].Copy != nil }
	var old, rest []string
	for i, w := range s.words {
		if claimed(i) {
			old = append(old, w)
		} else {
			rest = append(rest, w)
		}
	}
	original := func() int { return 1 + slices.IndexFunc(d.said, func(one *said) bool { return one.Copy == v.Copy }) }
	fmt.Fprintf(&d.out, "#%d ", s.n)
	switch v.Kind {
	case Wait:
		fmt.Fprintln(&d.out, "wait")
	case Ask:
		fmt.Fprintln(&d.out, "ask for the policy and the end")
	case Read:
		s.from = v.From
		fmt.Fprintln(&d.out, "read the log from", v.From)
	case Drop:
		fmt.Fprintln(&d.out, "drop")
	case Search:
		s.seen = append(s.seen, v.Copy)
		fmt.Fprintf(&d.out, "search the log for #%d\n", original())
	case Fill:
		fmt.Fprintf(&d.out, "write %v into the slot of #%d\n", old, original())
		if v.Whole {
			s.Refill(v)
		} else {
			s.fills = append(s.fills, v)
		}
	case New, LeaveOut:
		if len(old) > 0 {
			fmt.Fprintf(&d.out, "%v is stored at %d", old, v.Claims[slices.IndexFunc(v.Claims, func(c Claim) bool { return c.Copy != nil })].Offset())
			if len(rest) > 0 {
				fmt.Fprint(&d.out, ", ")
			}
		}
		if len(rest) > 0 {
			fmt.Fprintf(&d.out, "stamp %v", rest)
			s.Sent = true
		}
		fmt.Fprintln(&d.out)
		s.Claims, s.sent = v.Claims, nil
		for i, r := range s.records {
			if !claimed(i) {
				s.sent = append(s.sent, r)
			}
		}
	}
}
