package dedup

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/cockroachdb/datadriven"
)

// The dialogues in testdata are the rules. Each command is an event, and the expected text is
// the table's decision. "batch" submits a batch. If it has to wait, it is submitted again when
// the table wakes its link. The new verdict is printed below the event that woke it.
func TestRules(t *testing.T) {
	datadriven.Walk(t, "testdata", func(t *testing.T, path string) {
		d := newDialogue()
		datadriven.RunTest(t, path, func(t *testing.T, td *datadriven.TestData) string {
			return d.run(t, td)
		})
	})
}

// dialogue plays the caller of a table, as the text says.
type dialogue struct {
	table *Table
	cold  map[Key]Snapshot
	said  []*said
	now   uint32
}

// said is a batch of the dialogue: #1, #2 and so on.
type said struct {
	n     int
	batch Batch
	state string // forwarded, waiting or done
}

func newDialogue() *dialogue {
	return &dialogue{table: NewTable(Options{}), cold: make(map[Key]Snapshot)}
}

var codes = map[string]int16{
	"CORRUPT_MESSAGE": 2, "UNKNOWN_TOPIC_OR_PARTITION": 3, "NOT_LEADER_OR_FOLLOWER": 6, "REQUEST_TIMED_OUT": 7,
	"REPLICA_NOT_AVAILABLE": 9, "MESSAGE_TOO_LARGE": 10, "NOT_ENOUGH_REPLICAS": 19, "NOT_ENOUGH_REPLICAS_AFTER_APPEND": 20,
	"OUT_OF_ORDER_SEQUENCE_NUMBER": 45, "INVALID_PRODUCER_EPOCH": 47, "UNKNOWN_PRODUCER_ID": 59, "UNKNOWN_TOPIC_ID": 100,
}

func codeName(code int16) string {
	for name, c := range codes {
		if c == code {
			return name
		}
	}
	return strconv.Itoa(int(code))
}

func (d *dialogue) run(t *testing.T, td *datadriven.TestData) string {
	args := make(map[string]string)
	var words []string
	for _, a := range td.CmdArgs {
		if len(a.Vals) > 0 {
			args[a.Key] = a.Vals[0]
		} else {
			words = append(words, a.Key)
		}
	}
	number := func(key string, otherwise int64) int64 {
		v, ok := args[key]
		if !ok {
			return otherwise
		}
		n, err := strconv.ParseInt(v, 10, 64)
		if err != nil {
			td.Fatalf(t, "%s=%s: %v", key, v, err)
		}
		return n
	}
	key := Key{Topic: uint32(number("topic", 1)), Partition: int32(number("partition", 0)), ProducerID: number("pid", 7)}
	var out strings.Builder
	switch td.Cmd {
	case "options":
		var o Options
		if slices.Contains(words, "cold") {
			o.Demote = func(s Snapshot) { d.cold[s.Key] = s }
			o.Recall = func(k Key) (Snapshot, bool) {
				s, ok := d.cold[k]
				delete(d.cold, k)
				return s, ok
			}
		}
		d.table = NewTable(o)
	case "batch":
		first, last, ok := strings.Cut(args["seq"], "..")
		if !ok {
			td.Fatalf(t, "seq=%s is not first..last", args["seq"])
		}
		link := "A"
		if l, ok := args["link"]; ok {
			link = l
		}
		b := Batch{
			Key: key, Epoch: int16(number("epoch", 0)), First: parse32(first), Last: parse32(last),
			CRC: uint32(number("crc", 1)), Link: Link(link[0]), Leader: uint32(number("leader", 1)),
			Known: map[string]Answer{"yes": Yes, "no": No}[args["known"]],
		}
		s := &said{n: len(d.said) + 1, batch: b}
		d.said = append(d.said, s)
		d.submit(s, &out)
	case "stored":
		s := d.forwarded(t, td, words)
		d.woken(d.table.Stored(&s.batch, number("offset", -1), d.now, nil), &out)
	case "failed":
		s := d.forwarded(t, td, words)
		code, ok := codes[words[1]]
		if !ok {
			td.Fatalf(t, "unknown error %s", words[1])
		}
		d.woken(d.table.Failed(&s.batch, code, d.now, nil), &out)
	case "died": // a link broke: its batches in flight get no answer
		for _, s := range d.said {
			if s.state == "forwarded" && s.batch.Link == Link(words[0][0]) {
				s.state = "done"
				fmt.Fprintf(&out, "#%d is lost\n", s.n)
				d.woken(d.table.Lost(&s.batch, nil), &out)
			}
		}
	case "time":
		d.now = uint32(number("now", 0))
	case "sweep":
		fmt.Fprintf(&out, "%d windows given away\n", d.table.Sweep(uint32(number("before", 0)), 100))
	case "window":
		w := d.table.windows[key]
		if w == nil || w.n == 0 {
			return "nothing known\n"
		}
		fmt.Fprintf(&out, "epoch=%d", w.epoch)
		for i := range int(w.n) {
			fmt.Fprintf(&out, " %d..%d@%d", w.firstOf(i), w.lasts[i], w.offset(i))
		}
		out.WriteByte('\n')
	default:
		td.Fatalf(t, "unknown command %s", td.Cmd)
	}
	if out.Len() == 0 {
		return "ok\n"
	}
	return out.String()
}

func parse32(s string) int32 {
	n, err := strconv.ParseInt(s, 10, 32)
	if err != nil {
		panic(err)
	}
	return int32(n)
}

// forwarded returns the batch that the command names. It must have been forwarded, and not be
// answered yet.
func (d *dialogue) forwarded(t *testing.T, td *datadriven.TestData, words []string) *said {
	if len(words) > 0 && strings.HasPrefix(words[0], "#") {
		if n, err := strconv.Atoi(words[0][1:]); err == nil && n >= 1 && n <= len(d.said) && d.said[n-1].state == "forwarded" {
			d.said[n-1].state = "done"
			return d.said[n-1]
		}
	}
	td.Fatalf(t, "%v does not name a batch that awaits its answer", words)
	return nil
}

func (d *dialogue) submit(s *said, out *strings.Builder) {
	v := d.table.Submit(&s.batch, d.now)
	s.state = "done"
	switch v.Kind {
	case Forward:
		s.state = "forwarded"
		fmt.Fprintf(out, "#%d forward\n", s.n)
	case Duplicate:
		reused := ""
		if v.Reused {
			reused = " (sequence reused)"
		}
		fmt.Fprintf(out, "#%d duplicate offset=%d%s\n", s.n, v.Offset, reused)
	case Wait:
		s.state = "waiting"
		fmt.Fprintf(out, "#%d wait\n", s.n)
	case Ask:
		fmt.Fprintf(out, "#%d ask\n", s.n)
	case Hold:
		fmt.Fprintf(out, "#%d hold %s\n", s.n, codeName(v.Code))
	}
}

// woken submits the batches again that waited on the woken links.
func (d *dialogue) woken(links []Link, out *strings.Builder) {
	for _, s := range d.said {
		if s.state == "waiting" && slices.Contains(links, s.batch.Link) {
			d.submit(s, out)
		}
	}
}
