package emulate

import (
	"fmt"
	"slices"
	"strings"

	"github.com/oncegate/oncegate/dedup/produceerr"
	"github.com/oncegate/oncegate/test/kit/model"
)

// world is a partition between producers and a broker that knows no sequences. Everything that can
// happen is an action.
type world struct {
	partition Partition
	producers []*client
	log       []entry
	sent      *request  // in flight at the broker; there is never more than one
	strays    []request // sent on connections that broke; they may still be stored
	faults    int       // left: answers lost between the broker and Oncegate, and refusals
	deaf      int       // left: connections on which a client reads no more answers
	restarts  int       // of Oncegate left
	wipes     int       // left: times that the topic is deleted and created again
	pauses    int       // left: times that all producers are idle for so long that they are forgotten
	answers   bool      // no answer gets lost
	allErrors bool      // the broker also gives errors after it has appended a batch
	misread   model.Misread
	bug       bug
	wrong     string // the first fault
}

// entry is a stored batch, as the log shows it.
type entry struct {
	epoch    int16
	sequence int32
	of       Batch // for the referee
}

// client writes its batches in order, up to two at a time.
type client struct {
	id      int64
	batches int
	bump    int  // this batch begins a new epoch; 0 for none
	acked   int  // so many have a success
	next    int  // the next one to send
	queue   int  // so many are sent and not decided on; they are the last before next
	sure    bool // Oncegate has stored one since its start, so that several may be in flight
	deaf    bool // it reads no answers until it connects again
	known   bool // this Oncegate has given out the id
}

// request is a batch on its way to the broker.
type request struct {
	Batch
	from  *client
	stale bool // the client's connection has ended since
}

type bug int

const (
	noBug          bug = iota
	landsLate          // a batch lands after the log was read: the one thing that can't be ruled out
	lostIsRefused      // a lost answer is taken for a refusal
	neverLooks         // a retry is answered though the log was replaced
	forgetsMarks       // after a restart, nothing is looked for
	endIsTooHigh       // the search begins behind the batch
	foundIsIgnored     // what the log shows is not remembered
	looksOnce          // after a restart, only a producer's first batch is looked for
	overtakes          // if no batch is known to be stored, any may be next
)

func newWorld(batches ...int) *world {
	w := &world{}
	w.partition.Open(0, 0)
	for i, n := range batches {
		w.producers = append(w.producers, &client{id: int64(i + 1), batches: n, known: true})
	}
	return w
}

// batch returns the client's batch number n. Each has two records.
func (c *client) batch(n int) Batch {
	epoch := int16(0)
	if c.bump > 0 && n >= c.bump {
		epoch, n = 1, n-c.bump
	}
	return Batch{ProducerID: c.id, Epoch: epoch, First: int32(2 * n), Last: int32(2*n + 1)}
}

// number is the reverse of batch.
func (c *client) number(b Batch) int { return int(b.Epoch)*c.bump + int(b.First/2) }

func (w *world) actions() (all []model.Action) {
	add := func(name string, do func()) { all = append(all, model.Action{Name: name, Do: do}) }
	for i, c := range w.producers {
		if limit := c.acked + 1; c.next < c.batches && (c.next < limit || c.sure && c.next == limit && c.next != c.bump) {
			add(fmt.Sprintf("producer %d sends batch %d", i, c.next), func() { c.next++; c.queue++ })
		}
		if c.deaf {
			add(fmt.Sprintf("producer %d connects again", i), func() { w.breaks(c) })
		} else if w.deaf > 0 && c.next > c.acked {
			add(fmt.Sprintf("producer %d reads no more answers", i), func() { w.deaf--; c.deaf = true })
		}
		if c.queue > 0 && w.sent == nil {
			add(fmt.Sprintf("Oncegate decides on batch %d of producer %d", c.next-c.queue, i), func() { w.decide(c) })
		}
	}
	if r := w.sent; r != nil {
		name := fmt.Sprintf("the broker gets batch %d of producer %d", r.from.number(r.Batch), r.from.id-1)
		add(name, func() {
			w.sent = nil
			offset := w.store(r.Batch)
			w.partition.Stored(r.Batch, offset, 0)
			w.succeed(r, offset)
		})
		if w.faults > 0 {
			add(name+" and refuses it", func() { w.fail(r, model.Refusal) })
			add(name+" and answers with a timeout", func() { w.fail(r, produceerr.Response{Code: 7, Offset: -1}) })
		}
		if w.faults > 0 && w.allErrors {
			for _, a := range model.LateErrors(w.end()) {
				add(fmt.Sprintf("%s, stores it, and answers with error %d", name, a.Code), func() { w.store(r.Batch); w.fail(r, a) })
			}
		}
		if w.faults > 0 && !w.answers {
			add(name+", stores it, and the answer gets lost", func() { w.faults--; w.sent = nil; w.store(r.Batch); w.lose(r) })
			add(name+" late: the connection breaks", func() { w.faults--; w.sent = nil; w.strays = append(w.strays, *r); w.lose(r) })
		}
	}
	for i, r := range w.strays {
		add("what was on a broken connection lands", func() { w.strays = slices.Delete(w.strays, i, i+1); w.store(r.Batch) })
		add("what was on a broken connection is lost", func() { w.strays = slices.Delete(w.strays, i, i+1) })
	}
	if w.restarts > 0 {
		add("Oncegate restarts", w.restart)
	}
	if w.pauses > 0 && w.sent == nil && len(w.strays) == 0 && !slices.ContainsFunc(w.producers, func(c *client) bool { return c.next > c.acked }) {
		add("idle producers are forgotten", w.pause)
	}
	if w.wipes > 0 && w.sent == nil && len(w.strays) == 0 && !slices.ContainsFunc(w.producers, func(c *client) bool { return c.deaf }) {
		add("the topic is created again", func() { w.wipes--; w.log = nil })
	}
	return all
}

// breaks ends a client's connection. The client sends again what has no success.
func (w *world) breaks(c *client) {
	c.next, c.queue, c.deaf = c.acked, 0, false
	if w.sent != nil && w.sent.from == c {
		w.sent.stale = true
	}
}

// fail gives a client the broker's error. Its batches behind that one are still decided on.
func (w *world) fail(r *request, a produceerr.Response) {
	if w.misread.Of(a).Outcome != produceerr.Refused {
		w.partition.Lost(r.Batch, true, 0)
	}
	w.faults--
	w.sent = nil
	r.from.deaf = r.from.deaf || !r.stale
}

func (w *world) pause() {
	w.pauses--
	w.partition.Sweep(1)
	for _, c := range w.producers {
		c.known = false
	}
}

func (w *world) lose(r *request) {
	if w.bug != lostIsRefused {
		w.partition.Lost(r.Batch, false, 0)
	}
	w.breaks(r.from)
}

func (w *world) restart() {
	w.restarts--
	if w.sent != nil {
		w.strays = append(w.strays, *w.sent)
		w.sent = nil
	}
	w.partition = Partition{}
	w.partition.Open(w.end(), 0)
	for _, c := range w.producers {
		w.breaks(c)
		c.sure, c.known = false, w.bug == forgetsMarks
	}
}

func (w *world) end() int64 { return int64(2 * len(w.log)) }

func (w *world) store(b Batch) (offset int64) {
	epoch, sequence := b.Mark()
	w.log = append(w.log, entry{epoch, sequence, b})
	return w.end() - 2
}

// find looks in the log as the caller of a partition does.
func (w *world) find(b Batch, from int64) int64 {
	epoch, sequence := b.Mark()
	at := slices.IndexFunc(w.log[min(int(max(0, from)/2), len(w.log)):], func(e entry) bool { return e.epoch == epoch && e.sequence == sequence })
	if at < 0 {
		return -1
	}
	return max(0, from) + int64(2*at)
}

// decide submits the oldest batch in a client's queue, and carries out the verdict. The log is read
// only after everything on broken connections has landed or is lost. That is what the promise needs.
func (w *world) decide(c *client) {
	b := c.batch(c.next - c.queue)
	for {
		if p := w.partition.producers[c.id]; p != nil && w.bug == overtakes {
			p.next = nil
		}
		v := w.partition.Submit(b, c.known, 0)
		switch {
		case v.Kind == Write:
			c.queue--
			w.sent = &request{Batch: b, from: c}
			return
		case v.Kind == Search:
			if w.bug != landsLate && len(w.strays) > 0 {
				return // the broker is asked until then
			}
			from := v.Offset
			if w.bug == endIsTooHigh {
				from = w.end()
			}
			offset := w.find(v.Batch, from)
			if offset < 0 || w.bug == foundIsIgnored {
				w.partition.Absent(v.Batch, w.end(), v.At, v.At)
			} else {
				w.partition.Found(v.Batch, offset, 0)
				if w.bug == looksOnce {
					w.partition.producers[b.ProducerID].elsewhere = false
				}
			}
		case v.Kind == Answer && w.bug != neverLooks && w.find(v.Batch, v.Offset) != v.Offset:
			w.partition.Forget(b, 0)
		case v.Code != codeNone:
			if !c.deaf && c.acked == c.number(b) && w.wrong == "" {
				w.wrong = fmt.Sprintf("error %d for the oldest batch of producer %d", v.Code, c.id-1)
			}
			w.breaks(c)
			return
		default:
			c.queue--
			w.succeed(&request{Batch: b, from: c}, v.Offset)
			return
		}
	}
}

func (w *world) succeed(r *request, offset int64) {
	if at := int(offset / 2); w.wrong == "" && (at >= len(w.log) || w.log[at].of != r.Batch) {
		w.wrong = fmt.Sprintf("batch %d of producer %d is answered as stored, and isn't there", r.from.number(r.Batch), r.from.id-1)
	}
	if r.from.sure = true; !r.from.deaf && !r.stale {
		r.from.acked = max(r.from.acked, r.from.number(r.Batch)+1)
	}
}

// fault returns what is wrong, "" if nothing is: each batch is stored once, and in order.
func (w *world) fault() string {
	last := make(map[int64]int)
	for _, e := range w.log {
		n := w.producers[e.of.ProducerID-1].number(e.of)
		if before, ok := last[e.of.ProducerID]; ok && before >= n {
			return fmt.Sprintf("batch %d of producer %d is stored twice, or too late", n, e.of.ProducerID-1)
		}
		last[e.of.ProducerID] = n
	}
	return w.wrong
}

// key returns the state as text.
func (w *world) key() string {
	var b strings.Builder
	fmt.Fprint(&b, w.log, w.sent != nil, w.strays == nil, w.faults, w.deaf, w.restarts, w.wipes, w.pauses, w.partition.end)
	if w.sent != nil {
		fmt.Fprint(&b, w.sent.Batch, w.sent.stale)
	}
	for _, r := range w.strays {
		fmt.Fprint(&b, r.Batch)
	}
	for _, c := range w.producers {
		fmt.Fprint(&b, *c)
		if p := w.partition.producers[c.id]; p != nil {
			fmt.Fprint(&b, p.epoch, p.stored, p.next, p.elsewhere)
			if p.doubt != nil {
				fmt.Fprint(&b, *p.doubt)
			}
		}
	}
	return b.String()
}
