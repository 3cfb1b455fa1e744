// Package referee is for tests, which know what was sent and acknowledged. Its [Checker] compares
// such a [History] with the log. It finds records that were lost, stored twice, reordered, or
// acknowledged with the wrong offset.
package referee

import (
	"fmt"
	"iter"
	"maps"
	"slices"

	"github.com/oncegate/oncegate/internal/audit"
)

// Checker compares a log with a history. It needs about 60 bytes of memory for
// each record.
//
// Records whose value is their name are checked one by one. Equal records can only
// be counted: there must be a copy for each acknowledgement, and not more copies
// than messages.
type Checker struct {
	clients  map[string]*client
	contents map[contentKey]*content
	at       map[int32]int64  // next offset, by partition
	highest  map[stream]int64 // highest sequence number seen in the log
	sends    bool             // the history contains sends
	report   Report
}

// stream is one client's records in a partition. Kafka keeps their order.
type stream struct {
	client    string
	partition int32
}

// NewChecker reads the history, which must be complete.
func NewChecker(h *History) (*Checker, error) {
	c := &Checker{
		clients:  make(map[string]*client),
		contents: make(map[contentKey]*content),
		at:       make(map[int32]int64),
		highest:  make(map[stream]int64),
	}
	answered := make(map[stream]int64) // highest acknowledged sequence number
	err := h.each(func(e event) error { return c.learn(e, answered) })
	if err != nil {
		return nil, err
	}
	c.report.HistoryTorn = h.Torn()
	return c, nil
}

func (c *Checker) learn(e event, answered map[stream]int64) error {
	if e.Client == "" || e.Seq < 0 {
		return fmt.Errorf("client %q seq %d: a record has a client and a seq that isn't negative", e.Client, e.Seq)
	}
	r := Record{e.Client, e.Seq}
	f := c.recordState(r)
	if e.Event == eventAck && e.Error == "" && f.content != nil {
		f.acked = true
		f.content.answered(audit.Place{Partition: e.Partition, Offset: e.Offset})
		return nil
	}
	switch {
	case e.Event == eventSent:
		c.sends = true
		f.sent = true
		if e.Value != nil {
			f.content = c.contentOf(contentKey{e.Key, *e.Value})
			f.content.meant++
		}
	case e.Error != "":
		f.failed = true
	case f.acked:
		// A second acknowledgement, for example to a retry. Its offset must be right, too.
		c.client(r).more[r.Seq] = append(c.client(r).more[r.Seq], answer{place: audit.Place{Partition: e.Partition, Offset: e.Offset}})
	default:
		f.acked = true
		f.answer = answer{place: audit.Place{Partition: e.Partition, Offset: e.Offset}}
		s := stream{e.Client, e.Partition}
		if high, ok := answered[s]; ok && e.Seq < high {
			c.report.add(Fault{Kind: AnswerOutOfOrder, Record: r, Acked: new(f.answer.place),
				Detail: fmt.Sprintf("answered after #%d", high)})
		} else {
			answered[s] = e.Seq
		}
	}
	return nil
}

// Add takes the next entry of the log. The entries of a partition must come in the
// order of their offsets. Add does not keep the entry's bytes.
func (c *Checker) Add(e audit.Entry) {
	if next, ok := c.at[e.Partition]; ok && e.Offset < next {
		panic(fmt.Sprintf("audit: entry %v after offset %d", e.Place(), next-1))
	}
	c.at[e.Partition] = e.Offset + 1

	if x := c.contents[contentKey{string(e.Key), string(e.Value)}]; x != nil {
		if e.Aborted {
			c.report.Aborted++
			return
		}
		c.report.Stored++
		x.stored(e.Place())
		return
	}
	r, err := ParseRecord(e.Value)
	switch {
	case r.Client == "" || c.clients[r.Client] == nil:
		c.report.Foreign++
		return
	case e.Aborted:
		c.report.Aborted++
		return
	case err != nil:
		place := e.Place()
		c.report.add(Fault{Kind: Corrupt, Record: r, Stored: []audit.Place{place}, Detail: err.Error()})
	}
	c.report.Stored++
	f := c.recordState(r)
	f.copies++
	for a := range c.client(r).answers(f, r.Seq) {
		a.found = a.found || a.place == e.Place()
	}
	if f.copies > 1 {
		c.report.add(Fault{Kind: Duplicated, Record: r, Stored: []audit.Place{f.first, e.Place()}})
		return
	}
	f.first = e.Place()
	s := stream{r.Client, e.Partition}
	if high, ok := c.highest[s]; ok && r.Seq < high {
		c.report.add(Fault{Kind: Reordered, Record: r, Stored: []audit.Place{f.first},
			Detail: fmt.Sprintf("stored after #%d", high)})
	} else {
		c.highest[s] = r.Seq
	}
}

// AddAll adds the entries of a log.
func (c *Checker) AddAll(log iter.Seq2[audit.Entry, error]) error {
	for e, err := range log {
		if err != nil {
			return err
		}
		c.Add(e)
	}
	return nil
}

// Report returns the result. The checker can't be used afterwards.
func (c *Checker) Report() *Report {
	for _, name := range slices.Sorted(maps.Keys(c.clients)) {
		cl := c.clients[name]
		c.report.Clients++
		for _, n := range slices.Sorted(maps.Keys(cl.chunks)) {
			chunk := cl.chunks[n]
			for i := range chunk {
				c.checkRecord(cl, Record{name, n<<chunkBits | int64(i)}, &chunk[i])
			}
		}
	}
	c.checkContents()
	c.report.sort()
	return &c.report
}

func (c *Checker) checkRecord(cl *client, r Record, f *recordState) {
	if *f == (recordState{}) {
		return
	}
	rep := &c.report
	rep.Sent += count(f.sent || !c.sends && (f.acked || f.failed))
	rep.Acked += count(f.acked)
	rep.Failed += count(f.failed && !f.acked)
	rep.Unanswered += count(f.sent && !f.acked && !f.failed)
	if f.content != nil {
		return // checkContents does the rest
	}
	rep.Distinct += count(f.copies > 0)
	rep.UnackedStored += count(f.copies > 0 && !f.acked)

	var stored []audit.Place
	if f.copies > 0 {
		stored = []audit.Place{f.first}
	}
	if c.sends && !f.sent {
		rep.add(Fault{Kind: NeverSent, Record: r, Stored: stored})
	}
	if f.acked && f.copies == 0 {
		rep.add(Fault{Kind: Lost, Record: r, Acked: new(f.answer.place)})
		return
	}
	for a := range cl.answers(f, r.Seq) {
		switch {
		case a.place.Offset < 0:
			rep.UnknownOffset++
		case !a.found:
			rep.add(Fault{Kind: WrongOffset, Record: r, Acked: new(a.place), Stored: stored})
		}
	}
}

func count(b bool) int64 {
	if b {
		return 1
	}
	return 0
}
