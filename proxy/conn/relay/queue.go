package relay

import (
	"cmp"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/internal/kafka/frame"
	"github.com/oncegate/oncegate/internal/kafka/wire"
	"github.com/oncegate/oncegate/proxy/conn/intake"
	"github.com/oncegate/oncegate/proxy/produce"
	"github.com/oncegate/oncegate/proxy/step"
)

// handling says what the session does with the response to a request.
type handling uint8

const (
	handlePass     handling = iota // forward it as it is; a large one without holding it in memory
	handleProduce                  // a Produce response: the steps learn from it
	handleRewrite                  // rewrite its addresses or api versions
	handleToken                    // it is a SASL token without a Kafka header
	handleInternal                 // it is for Oncegate, which has sent the request itself
)

// pending is a request whose response the client does not have yet. A session keeps these in the order
// in which they came. The responses go out in the same order.
type pending struct {
	step.Request
	key      int16
	handling handling

	cost  int64          // bytes taken from the memory budget
	payer *intake.Reader // who has taken them, if the request has come from another session
	// internal receives the response if the request is Oncegate's own. It is nil for a client's request.
	internal chan<- []byte
	upTo     int64    // position in the client's byte stream at which its response ends
	next     *pending // the next one in a list of requests to release
}

// allocPending returns a pending request that has room for one batch and one stamp. That takes one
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

// isInternal reports whether p is Oncegate's own request. The client gets no response to it.
func (p *pending) isInternal() bool { return p.internal != nil }

// answeredAtOnce reports whether a working broker answers the request at once. A Fetch, for
// example, may wait for new records.
func (p *pending) answeredAtOnce() bool {
	return p.handling == handleProduce || p.handling == handleInternal || wire.IsRepeatable(p.key)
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
	p.key, p.Version, p.CorrelationID = h.Key, h.Version, h.CorrelationID
	p.Since = s.cfg.Clock.Now()
	return p
}

// KeptPartitions is the most partitions that a request may have if its memory is to be reused.
const KeptPartitions = 512

// release frees the memory that p holds, and puts p on the free list.
func (s *Session) release(p *pending) {
	if p.Chunk != nil {
		p.Chunk.Release()
	}
	if p.cost > 0 {
		cmp.Or(p.payer, &s.memory).Release(p.cost)
	}
	if len(p.Batches) > KeptPartitions || cap(p.Split) > frame.ReadChunk {
		return // too much for an idle connection to hold
	}
	p.Reset()
	*p = pending{Request: p.Request}
	s.mu.Lock()
	if len(s.free) < 2*MaxUnconfirmed {
		s.free = append(s.free, p)
	}
	s.mu.Unlock()
}

func (s *Session) releaseAll(list *pending) {
	for list != nil {
		p := list
		list = p.next
		s.release(p)
	}
}

// push puts p in the queue. The caller must pass the result to ReadMissed; mu is held.
func (s *Session) push(p *pending) produce.Missed {
	s.pending.push(p)
	return s.pipe.Queued(&p.Request)
}

// popPending removes the oldest request from the queue; mu is held.
func (s *Session) popPending() *pending {
	if s.pending.size == maxPending || s.pending.size == maxPendingWrites {
		s.wakeUp()
	}
	return s.pending.pop()
}

// awaitsProduce reports whether a Produce request is unanswered, or one of Oncegate's own requests
// that come before a Produce request; mu is held.
func (s *Session) awaitsProduce() bool {
	for i := range s.pending.size {
		if p := s.pending.at(i); !p.IsAnswered && (p.handling == handleProduce || p.handling == handleInternal) {
			return true
		}
	}
	return false
}

// queue is a first-in first-out queue. It reuses its memory.
type queue[T any] struct {
	ring       []T
	head, size int
}

func (q *queue[T]) push(p T) {
	if q.size == len(q.ring) {
		grown := make([]T, max(8, 2*len(q.ring)))
		for i := range q.size {
			grown[i] = q.at(i)
		}
		q.ring, q.head = grown, 0
	}
	q.ring[(q.head+q.size)&(len(q.ring)-1)] = p
	q.size++
}

// at returns the i-th oldest element.
func (q *queue[T]) at(i int) T { return q.ring[(q.head+i)&(len(q.ring)-1)] }

// moveToFront makes the first element that matches the oldest one. The others keep their order.
func (q *queue[T]) moveToFront(matches func(T) bool) {
	for i := range q.size {
		if p := q.at(i); matches(p) {
			for n := i; n > 0; n-- {
				q.ring[(q.head+n)&(len(q.ring)-1)] = q.at(n - 1)
			}
			q.ring[q.head] = p
			return
		}
	}
}

func (q *queue[T]) pop() T {
	p := q.ring[q.head]
	clear(q.ring[q.head:][:1])
	q.head = (q.head + 1) & (len(q.ring) - 1)
	q.size--
	return p
}

// handlingFor returns what to do with the response to a request other than Produce.
func handlingFor(key, version int16) handling {
	if kmsg.Key(key) == kmsg.ApiVersions || wire.CarriesAddresses(key, version) {
		return handleRewrite
	}
	return handlePass
}
