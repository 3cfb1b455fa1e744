package differential

import (
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
	"pgregory.net/rapid"

	"github.com/oncegate/oncegate/test/kit/raw"
)

// window is how many batches a producer may have in flight.
const window = 5

// codes are the errors that the hops return, in addition to Kafka's own errors. Clients
// retry after all of them.
var codes = []int16{3, 6, 7, 19, 20}

// tooLarge is MESSAGE_TOO_LARGE, after which clients give up the batch.
const tooLarge = 10

// turn is one thing that happens in a history of errors.
type turn struct {
	what     string // write, move, few, enough, restart
	producer int
	fill     int             // batches in the row: the unanswered ones, and new ones
	aside    bool            // send to the broker that doesn't lead; the second connection finds the leader
	refusals [window]refusal // by position in the row
	// apart is the position from which on the batches go over a second connection.
	// Meanwhile the answer to the batch before it is held back. 0 means one connection.
	apart int
	again bool // the second connection begins with the batch that has no answer
	lost  bool // the client doesn't get the answers
}

func drawTurns(t *rapid.T) (all []turn) {
	producers := rapid.IntRange(1, 2).Draw(t, "producers")
	for range rapid.IntRange(2, 14).Draw(t, "turns") {
		what := rapid.SampledFrom([]string{"write", "write", "write", "write", "write", "write", "write", "move", "few", "enough", "restart"}).Draw(t, "what")
		x := turn{what: what}
		if what == "write" {
			x.producer = rapid.IntRange(0, producers-1).Draw(t, "producer")
			x.fill = rapid.IntRange(1, window).Draw(t, "batches")
			x.aside = rapid.IntRange(0, 4).Draw(t, "aside") == 0
			x.lost = rapid.IntRange(0, 5).Draw(t, "lost") == 0
			if x.fill > 1 && rapid.IntRange(0, 3).Draw(t, "connections") == 0 {
				x.apart = rapid.IntRange(1, x.fill-1).Draw(t, "apart")
				x.again = rapid.Bool().Draw(t, "again")
			}
			if rapid.IntRange(0, 2).Draw(t, "refused") == 0 {
				x.refusals[rapid.IntRange(0, x.fill-1).Draw(t, "place")] = refusal{rapid.SampledFrom(codes).Draw(t, "code"), rapid.Bool().Draw(t, "lasting")}
			}
		}
		all = append(all, x)
	}
	return all
}

// batch is some records of a producer, by their sequence numbers.
type batch struct{ first, count int32 }

func (b batch) String() string {
	if b.count == 1 {
		return fmt.Sprint(b.first)
	}
	return fmt.Sprintf("%d-%d", b.first, b.first+b.count-1)
}

// row holds the batches that are sent before an answer is read.
type row struct {
	producer int
	pid      int64
	brokers  [2]int32 // of the first and the second connection
	batches  []batch
	refusals map[int32]refusal // by the batch's first sequence
	apart    int               // see turn
}

func (r row) String() string {
	var b strings.Builder
	fmt.Fprintf(&b, "producer %d to broker %d:", r.producer, r.brokers[0])
	for i, x := range r.batches {
		if r.apart > 0 && i == r.apart {
			fmt.Fprintf(&b, ", meanwhile to broker %d:", r.brokers[1])
		}
		fmt.Fprintf(&b, " %v", x)
		if refused, ok := r.refusals[x.first]; ok {
			fmt.Fprintf(&b, " (%v)", refused)
		}
	}
	return b.String()
}

// way is one of the two ways into Kafka.
type way struct {
	partition int32
	hops      *hops
	addrs     map[int32]string // the brokers' advertised addresses
	base      int64            // log end offset before the history
	conns     map[string]*raw.Conn
}

// conn returns a row's first or second connection. The next row of that producer to that
// broker uses it again.
func (w *way) conn(r row, which int) (*raw.Conn, error) {
	name := fmt.Sprint(r.producer, r.brokers[which], which)
	if w.conns[name] == nil {
		c, err := raw.Dial(w.addrs[r.brokers[which]], exchangeTimeout)
		if err != nil {
			return nil, err
		}
		c.ClientID = fmt.Sprintf("producer-%d", r.producer)
		w.conns[name] = c
	}
	w.conns[name].SetDeadline(time.Now().Add(exchangeTimeout))
	return w.conns[name], nil
}

func (w *way) close() {
	for _, c := range w.conns {
		c.Close()
	}
	w.conns = make(map[string]*raw.Conn)
}

// write plays a row and returns its answers.
func (w *way) write(r row) ([]answer, error) {
	defer w.hops.forget()
	for first, x := range r.refusals {
		w.hops.refuse(slot{w.partition, r.pid, first}, x)
	}
	if r.apart == 0 {
		p, err := w.send(r, 0, len(r.batches), 0)
		if err != nil {
			return nil, err
		}
		return w.receive(p)
	}
	held := w.hops.hold(slot{w.partition, r.pid, r.batches[r.apart-1].first})
	first, err := w.send(r, 0, r.apart, 0)
	if err != nil {
		return nil, err
	}
	type result struct {
		answers []answer
		err     error
	}
	answered := make(chan result, 1)
	go func() {
		all, err := w.receive(first)
		answered <- result{all, err}
	}()
	var before result
	select {
	case <-held.reached:
	case before = <-answered: // Oncegate has answered by itself
		answered <- before
	}
	second, err := w.send(r, r.apart, len(r.batches), 1)
	time.Sleep(10 * time.Millisecond) // mostly, both are under way together
	close(held.release)
	if before = <-answered; before.err != nil || err != nil {
		return before.answers, errors.Join(before.err, err)
	}
	behind, err := w.receive(second)
	return append(before.answers, behind...), err
}

// pipeline holds the requests on a connection that have no answer yet.
type pipeline struct {
	conn *raw.Conn
	asks []kmsg.Request
	ids  []int32
}

func (w *way) send(r row, from, to, which int) (p pipeline, err error) {
	p.conn, err = w.conn(r, which)
	for _, b := range r.batches[from:to] {
		if err != nil {
			return p, err
		}
		x := raw.Batch{Topic: arenaTopic, Partition: w.partition, PID: r.pid, First: b.first}
		for i := range b.count {
			x.Values = append(x.Values, fmt.Appendf(nil, "%d/%d", r.producer, b.first+i))
		}
		ask := raw.Request(&x)
		var id int32
		id, err = p.conn.Send(ask)
		p.asks, p.ids = append(p.asks, ask), append(p.ids, id)
	}
	return p, err
}

func (w *way) receive(p pipeline) (all []answer, err error) {
	for i, ask := range p.asks {
		r, err := p.conn.Receive(ask, p.ids[i])
		if err != nil {
			return all, err
		}
		a := raw.AnswerOf(r)
		if a.Code != 0 || a.Offset < 0 {
			all = append(all, answer{a.Code, -1})
		} else {
			all = append(all, answer{0, a.Offset - w.base})
		}
	}
	return all, nil
}
