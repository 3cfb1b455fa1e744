package proxy

import (
	"sync"
	"sync/atomic"

	"github.com/oncegate/oncegate/dedup/stamp"
	"github.com/oncegate/oncegate/internal/peer"
	"github.com/oncegate/oncegate/proxy/frame"
)

// outbox holds the answers to a client, and what is known of their arrival.
type outbox struct {
	mu        sync.Mutex // serialises writing to the client
	parts     [][]byte   // answers that are gathered but not written yet
	size      int64      // of parts
	writer    frame.Writer
	spent     *pending     // answered requests whose memory parts still refers to: the newest of a list
	written   atomic.Int64 // bytes that were given to the kernel, or are about to be
	taken     atomic.Int64 // those of written that the kernel has taken; their memory is free
	gone      atomic.Bool  // the client has closed its connection; clientEnds may still have to run
	wroteAt   atomic.Int64 // when answers were written last, on the proxy's clock
	early     bool         // the first byte of the next answer is written already; see backlog.go
	produced  atomic.Bool  // a Produce request was answered
	streaming atomic.Bool  // a large answer is being passed on
	// ended is set once the client's connection is over and nothing more is written to it. It
	// is changed under mu and the session's mu.
	ended atomic.Bool
	// told holds the requests whose stamped batches were answered with success, until the
	// client's machine has acknowledged the answer. The session's mu guards it.
	told     queue
	toldSize int // bytes that the requests in told take
	counted  int // toldSize as Proxy.remembered has it
}

// So much is remembered of answered requests before the kernel is asked how many of the
// answers have arrived. It is asked when the next request comes, since that brings the
// acknowledgement of the answers before it. If none comes, it is asked at twice as much.
const (
	toldAnswers = 32
	toldBytes   = 96 << 10
	// All sessions together may use 1/toldShare of the memory budget for this. Beyond that,
	// answers count as arrived.
	toldShare = 8
)

// emit gathers the answer to the oldest request, and those of Oncegate's own answers that come
// next.
func (s *session) emit(answer []byte) {
	s.out.mu.Lock()
	s.mu.Lock()
	p := s.popPending()
	s.watch.gathered(p)
	silent := p.silent()
	s.gather(p, answer)
	s.mu.Unlock()
	if silent {
		s.letGo(p)
	}
	s.gatherReady()
	s.out.mu.Unlock()
}

// gather queues the answer to p, which has left the queue of requests. It also decides when
// p's memory is given back; out.mu and mu are held.
func (s *session) gather(p *pending, answer []byte) {
	if p.silent() {
		return
	}
	if len(p.batches) > 0 && !s.out.produced.Load() {
		s.out.produced.Store(true)
	}
	if s.out.early {
		if answer[0] != 0 { // it has 16 MiB, so it can't follow the early byte
			s.proxy.noteEnd(s)
			peer.Cut(s.client)
		}
		s.out.early, answer = false, answer[1:]
	}
	if len(answer) > 0 {
		s.out.parts = frame.Append(s.out.parts, answer)
		s.out.size += int64(len(answer))
	}
	p.upTo = s.out.written.Load() + s.out.size
	if !s.out.ended.Load() && p.isToldOfStamps() {
		if p.cost > 0 {
			s.release(p.cost)
			p.cost = 0
		}
		s.out.told.push(p)
		s.out.toldSize += len(p.request)
		return
	}
	p.spent, s.out.spent = s.out.spent, p
}

// isToldOfStamps reports whether the answer to p tells the client that stamped batches are
// stored.
func (p *pending) isToldOfStamps() bool {
	for i := range p.stamps {
		if st := &p.stamps[i]; st.Claims != nil || st.Sent && st.State == stamp.Stored && st.Copy == nil {
			return true
		}
	}
	return false
}

// popPending removes the oldest request from the queue; mu is held.
func (s *session) popPending() *pending {
	if s.pending.size == mostPending {
		s.wakeUp()
	}
	return s.pending.pop()
}

// emitReady gathers Oncegate's own answers at the head of the queue.
func (s *session) emitReady() {
	s.out.mu.Lock()
	s.gatherReady()
	s.out.mu.Unlock()
}

// gatherReady is emitReady with out.mu held.
func (s *session) gatherReady() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for s.pending.size > 0 && s.pending.at(0).reply == replyLocal {
		p := s.popPending()
		s.gather(p, p.answer)
	}
}

// flushClient writes the gathered answers.
func (s *session) flushClient() {
	s.out.mu.Lock()
	s.watch.writing(s.proxy)
	if len(s.out.parts) > 0 && !s.out.gone.Load() {
		now := s.proxy.now()
		if s.hadProducer.Load() && s.hasBacklog(now) {
			s.writeFirstByte(now)
		}
		s.out.wroteAt.Store(now)
	}
	var err error
	if len(s.out.parts) > 0 && !s.out.gone.Load() {
		s.noteTold()
		s.out.written.Add(s.out.size) // before the client can have it
		var taken int64
		taken, err = s.out.writer.Write(s.client, s.out.parts)
		s.out.taken.Store(s.out.written.Add(taken - s.out.size))
	}
	clear(s.out.parts)
	s.out.parts, s.out.size = s.out.parts[:0], 0
	spent := s.out.spent
	s.out.spent = nil
	s.mu.Lock()
	s.countTold()
	ask := s.out.remembers(2*toldAnswers, 2*toldBytes)
	s.mu.Unlock()
	s.out.mu.Unlock()
	s.letGoAll(spent)
	if err != nil {
		// The broker's answers are still read, since they tell what is stored.
		s.clientEnds(s.arrived())
		s.client.Close()
	} else if ask {
		s.forgetArrived()
	}
}

// noteTold writes to the journal what the client is about to be told; out.mu is held.
func (s *session) noteTold() {
	if s.proxy.cfg.Journal == nil || s.out.size == 0 {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	for i := s.out.told.size - 1; i >= 0 && s.out.told.at(i).upTo > s.out.written.Load(); i-- {
		p := s.out.told.at(i)
		for j := range p.stamps {
			s.proxy.receipts.Telling(&p.stamps[j].Batch)
		}
	}
}

// remembers reports whether told holds more than so many requests or bytes; the session's mu is
// held.
func (o *outbox) remembers(requests, bytes int) bool {
	return o.told.size > requests || o.toldSize > bytes
}

// forgetIfMany calls forgetArrived if that is worth a system call. It always is if all sessions
// together have used half of their share.
func (s *session) forgetIfMany() {
	s.mu.Lock()
	many := s.out.remembers(toldAnswers, toldBytes) || s.proxy.remembered.Load() > s.proxy.cfg.MemoryBudget/toldShare/2
	s.mu.Unlock()
	if many {
		s.forgetArrived()
	}
}

// forgetArrived lets go of the requests whose answers have arrived.
func (s *session) forgetArrived() {
	arrived := s.out.taken.Load()
	if s.proxy.remembered.Load() < s.proxy.cfg.MemoryBudget/toldShare {
		arrived = peer.Received(s.client, arrived)
	}
	s.letGoTold(arrived)
}

// letGoTold lets go of the requests whose answers lie within the first upTo bytes that were
// written. The clients have those.
func (s *session) letGoTold(upTo int64) {
	var list *pending
	s.mu.Lock()
	for s.out.told.size > 0 && s.out.told.at(0).upTo <= upTo {
		p := s.out.told.pop()
		s.out.toldSize -= len(p.request)
		p.spent, list = list, p
	}
	s.countTold()
	s.mu.Unlock()
	for p := list; p != nil; p = p.spent {
		for i := range p.stamps {
			s.proxy.receipts.Told(&p.stamps[i].Batch)
		}
	}
	s.letGoAll(list)
}

// countTold brings the sum of all sessions up to date; mu is held.
func (s *session) countTold() {
	if more := s.out.toldSize - s.out.counted; more != 0 {
		s.proxy.remembered.Add(int64(more))
		s.out.counted = s.out.toldSize
	}
}
