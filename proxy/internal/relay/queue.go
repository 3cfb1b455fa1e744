package relay

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/internal/frame"
	"github.com/oncegate/oncegate/internal/wire"
	"github.com/oncegate/oncegate/proxy/internal/produce"
	"github.com/oncegate/oncegate/proxy/internal/produce/step"
)

// reply is what to do with the answer to a request.
type reply uint8

const (
	replyPass    reply = iota // forward it as it is; a large one without holding it in memory
	replyProduce              // a Produce answer: the steps learn from it
	replyRewrite              // it has addresses or api versions to change
	replyLocal                // Oncegate itself answers
	replyToken                // it is a SASL token without a Kafka header
	replyAsked                // Oncegate itself has asked
)

// pending is a request that the client has no answer to yet. A session keeps them in the order
// in which they came. The answers go out in the same order.
type pending struct {
	step.Request
	key           int16
	correlationID int32
	reply         reply
	behindUnheard bool // the request before it gets no answer (acks=0)

	forwarded int64 // when it went to the broker; 0 if Oncegate answers it

	cost int64 // bytes taken from the memory budget
	// asked receives the answer if Oncegate itself sent the request to find something out.
	asked chan<- []byte
	upTo  int64    // number of bytes that the client had been sent, including the answer to it
	spent *pending // the next one in a list of requests to let go
}

// allocPending returns a pending request with room for one batch right behind it. That takes one
// allocation instead of three.
func allocPending() *pending {
	p := new(struct {
		pending
		batch [1]step.Batch
		stamp [1]step.Stamp
	})
	p.Batches, p.Stamps = p.batch[:0], p.stamp[:0]
	return &p.pending
}

// keep keeps a request in memory, so that it can be sent again.
func (p *pending) keep(request []byte, c *frame.Chunk, cost int64) {
	if c != nil {
		c.Retain()
	}
	p.Chunk, p.Frame, p.Sent, p.cost = c, request, request, cost
}

// end returns how many bytes the client must receive to have all answers that depend on p. The session's mu is held.
func (p *pending) end() int64 {
	if p.Group != nil {
		return p.Delivery.End(p.Group.Last)
	}
	return p.upTo
}

// silent reports whether the client gets no answer to p.
func (p *pending) silent() bool { return p.asked != nil }

// answeredAtOnce reports whether a working broker answers the request at once. A Fetch, for
// example, may wait for new records.
func (p *pending) answeredAtOnce() bool {
	return p.reply == replyProduce || p.reply == replyAsked || wire.IsRepeatable(p.key)
}

// newPending takes a pending request from the session's free list.
func (s *Session) newPending(h *wire.RequestHeader) *pending {
	s.mu.Lock()
	s.serving = true
	var p *pending
	if n := len(s.free); n > 0 {
		p, s.free = s.free[n-1], s.free[:n-1]
	}
	s.mu.Unlock()
	if p == nil {
		p = allocPending()
	}
	p.key, p.Version, p.correlationID = h.Key, h.Version, h.CorrelationID
	p.Since = s.cfg.Clock.Now()
	return p
}

// KeptPartitions is the number of partitions for which the memory is kept for the next request.
const KeptPartitions = 512

// letGo gives back the memory that p holds.
func (s *Session) letGo(p *pending) {
	if p.Chunk != nil {
		p.Chunk.Release()
	}
	if p.cost > 0 {
		s.memory.Release(p.cost)
	}
	if len(p.Batches) > KeptPartitions || cap(p.Split) > frame.ReadChunk {
		return // too much for an idle connection to hold
	}
	p.Reset()
	*p = pending{Request: p.Request}
	s.mu.Lock()
	if len(s.free) < 2*ToldAnswers {
		s.free = append(s.free, p)
	}
	s.mu.Unlock()
}

func (s *Session) letGoAll(list *pending) {
	for list != nil {
		p := list
		list = p.spent
		s.letGo(p)
	}
}

// push puts p in the queue. The caller must pass the result to ReadMissed; mu is held.
func (s *Session) push(p *pending) produce.Missed {
	s.pending.push(p)
	return s.pipe.Queued(&p.Request)
}

// popPending removes the oldest request from the queue; mu is held.
func (s *Session) popPending() *pending {
	if s.pending.size == maxPending {
		s.wakeUp()
	}
	return s.pending.pop()
}

// awaitsProduce reports whether a Produce request waits for its answer, or a question of Oncegate's
// own that comes before one; mu is held.
func (s *Session) awaitsProduce() bool {
	for i := range s.pending.size {
		if r := s.pending.at(i).reply; r == replyProduce || r == replyAsked {
			return true
		}
	}
	return false
}

// queue is a first-in first-out queue of pending requests. It reuses its memory.
type queue struct {
	ring       []*pending
	head, size int
}

func (q *queue) push(p *pending) {
	if q.size == len(q.ring) {
		grown := make([]*pending, max(8, 2*len(q.ring)))
		for i := range q.size {
			grown[i] = q.at(i)
		}
		q.ring, q.head = grown, 0
	}
	q.ring[(q.head+q.size)&(len(q.ring)-1)] = p
	q.size++
}

// at returns the i-th oldest.
func (q *queue) at(i int) *pending { return q.ring[(q.head+i)&(len(q.ring)-1)] }

func (q *queue) pop() *pending {
	p := q.ring[q.head]
	q.ring[q.head] = nil
	q.head = (q.head + 1) & (len(q.ring) - 1)
	q.size--
	return p
}

// replyFor returns what to do with the answer to a request other than Produce.
func replyFor(key, version int16) reply {
	if kmsg.Key(key) == kmsg.ApiVersions || wire.CarriesAddresses(key, version) {
		return replyRewrite
	}
	return replyPass
}
