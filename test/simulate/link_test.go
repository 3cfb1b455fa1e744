package simulate

import (
	"encoding/binary"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/internal/kafka/wire"
)

// link is a client's connection to the proxy.
type link struct {
	c          *client
	conn       *conn
	addr       string
	unanswered []*request
	dead       bool
}

// request is a request of a client.
type request struct {
	correlation int32
	req         kmsg.Request
	batches     []*clientBatch
	on          *conn
	arrivedAt   time.Time
	codes       map[int32]int16 // the error codes in the proxy's answer, by partition; nil: no answer yet
	received    bool            // the client's kernel has received the answer
}

func (l *link) ask(req kmsg.Request, version int16, batches []*clientBatch) {
	c, w := l.c, l.c.w
	req.SetVersion(version)
	c.next++
	a := &request{correlation: c.next, req: req, batches: batches, on: l.conn}
	frame := wire.AppendRequest(nil, a.correlation, c.plan.clientID(), req)
	if batches != nil {
		w.tracef("%s: sends %s as request %d", l.conn.name, describeBatches(batches), a.correlation)
	}
	if batches == nil || !c.plan.noAcks {
		l.unanswered = append(l.unanswered, a)
		l.await(a)
	}
	extra := time.Duration(0)
	if batches != nil {
		extra = w.moment(sent, where{conn: l.conn, client: c.name}).delay
	}
	if l.dead {
		return
	}
	if reply := w.bug.request(w, l, a); reply != nil {
		w.net.deliver(l.conn, fromProxy, 0, func() { l.frame(l.conn, reply) })
		return
	}
	w.net.send(l.conn, frame, extra, func() { w.arrived(c, a) })
}

// await closes the connection if the answer doesn't arrive in time.
func (l *link) await(a *request) {
	c, w := l.c, l.c.w
	timeout, late := c.plan.timeout, false
	if c.plan.hasty && a.batches != nil && w.chance(30, "hasty", c.name, int(a.correlation)) {
		timeout = time.Duration(w.hash("patience", c.name, int(a.correlation)) % uint64(5*time.Millisecond))
	} else if timeout == 0 {
		timeout, late = w.bound(), true
	}
	w.after(timeout, func() {
		if l.dead || !slices.Contains(l.unanswered, a) || w.over {
			return
		}
		if late {
			w.violate("late: %s: request %d has no answer after %v", l.conn.name, a.correlation, timeout)
		}
		w.tracef("%s: no answer to request %d", l.conn.name, a.correlation)
		w.net.hangUp(l.conn, c.plan.resets)
		l.ended(l.conn)
	})
}

func describeBatches(batches []*clientBatch) (s string) {
	for i, b := range batches {
		if i > 0 {
			s += " and "
		}
		s += b.String()
	}
	return s
}

// answers returns the request that a frame answers, or nil.
func (l *link) answers(frame []byte) *request {
	for _, a := range l.unanswered {
		if a.correlation == int32(binary.BigEndian.Uint32(frame)) {
			return a
		}
	}
	return nil
}

// ended is called when the connection is closed. All unanswered requests have failed.
func (l *link) ended(*conn) {
	if l.dead {
		return
	}
	l.dead = true
	c := l.c
	if c.boot == l {
		c.boot, c.asking = nil, false
	} else if c.links[l.addr] == l {
		delete(c.links, l.addr)
	}
	for _, a := range l.unanswered {
		for _, b := range a.batches {
			if b.state == inFlight {
				c.failed(b)
			}
		}
	}
	c.stale = true
	c.roam()
	c.pause()
	c.finish()
}

// frame processes an answer.
func (l *link) frame(_ *conn, frame []byte) {
	if l.dead {
		return
	}
	c, w := l.c, l.c.w
	if len(l.unanswered) == 0 {
		w.violate("answers: %s: an answer arrived without a request", l.conn.name)
		return
	}
	a := l.unanswered[0]
	if got := int32(binary.BigEndian.Uint32(frame)); got != a.correlation {
		w.violate("answers: %s: the next answer must be to request %d, but it is to request %d", l.conn.name, a.correlation, got)
		return
	}
	l.unanswered = l.unanswered[1:]
	resp, err := wire.DecodeResponse(a.req.Key(), a.req.GetVersion(), frame)
	if err != nil {
		w.violate("answers: %s: the client can't decode an answer: %v", l.conn.name, err)
		return
	}
	switch resp := resp.(type) {
	case *kmsg.MetadataResponse:
		c.asking = false
		c.learn(resp)
	case *kmsg.InitProducerIDResponse:
		c.asking = false
		c.pid = resp.ProducerID
	case *kmsg.ProduceResponse:
		fine := l.acknowledge(a, resp)
		if !fine {
			c.pause()
		}
		if c.finish() || !fine {
			return
		}
	}
	c.pump()
}

// acknowledge processes the answer to a Produce request. It reports whether all batches are stored.
func (l *link) acknowledge(a *request, resp *kmsg.ProduceResponse) bool {
	c, w := l.c, l.c.w
	answers := make(map[int32]*kmsg.ProduceResponseTopicPartition)
	for i := range resp.Topics {
		for j := range resp.Topics[i].Partitions {
			answers[resp.Topics[i].Partitions[j].Partition] = &resp.Topics[i].Partitions[j]
		}
	}
	fine := true
	for _, b := range a.batches {
		one := answers[b.part.index]
		if one == nil || len(answers) != len(a.batches) {
			w.violate("answers: %s: the answer to request %d has %d partitions, the request had %d", l.conn.name, a.correlation, len(answers), len(a.batches))
			return false
		}
		if b.state != inFlight {
			continue
		}
		w.tracef("%s: %s: code %d, offset %d", l.conn.name, b, one.ErrorCode, one.BaseOffset)
		switch one.ErrorCode {
		case 0:
			b.state, b.offset = acked, one.BaseOffset
			w.acknowledged(b)
			c.left--
			continue
		case codeUnknownTopic, codeLeaderNotAvailable, codeNotLeader:
			c.stale = true
		case codeTimedOut, codeNotEnoughReplicas, codeNotEnoughAfter:
		case codeInvalidRecord:
			if !slices.ContainsFunc(b.values, isInvalid) && !w.mayBeRejected(b) {
				w.violate("refused: %s: INVALID_RECORD for %s, although all its records are valid", l.conn.name, b)
			}
			b.state = gaveUp
			c.left--
			continue
		case codeOutOfOrder:
			// Real clients begin a new epoch after this error, and may store the batch again.
			if c.lowest(b) && w.forgotten(c, b) {
				b.state = acked
				c.left--
				continue
			}
			if c.lowest(b) {
				w.violate("refused: %s: OUT_OF_ORDER_SEQUENCE_NUMBER for %s, although no earlier batch is missing", l.conn.name, b)
			}
		default:
			w.violate("refused: %s: error %d for %s", l.conn.name, one.ErrorCode, b)
		}
		c.failed(b)
		fine = false
	}
	return fine
}
