package relay

import (
	"sync"
	"sync/atomic"

	"github.com/oncegate/oncegate/internal/frame"
	"github.com/oncegate/oncegate/internal/peer"
)

// outbox holds the answers to a client, and what is known of their arrival.
type outbox struct {
	s         *Session
	mu        sync.Mutex // serialises writing to the client
	parts     [][]byte   // answers that are gathered but not written yet
	size      int64      // of parts
	writer    frame.Writer
	spent     *pending     // answered requests whose memory parts still refers to: the newest of a list
	written   atomic.Int64 // bytes that were given to the kernel, or are about to be
	taken     atomic.Int64 // those of written that the kernel has taken; their memory is free
	wroteAt   atomic.Int64 // when answers were written last
	early     bool         // the first byte of the next answer is written already; see backlog.go
	probed    bool         // nothing more may be written to find out how the client has ended; see late.go
	produced  atomic.Bool  // a Produce request was answered
	streaming atomic.Bool  // a large answer is being passed on
	caughtUp  atomic.Int64 // when the kernel last held no unread request
	arrived   func() int64 // lastArrived, called only once
	// told holds the requests whose stamped batches were answered with success, until the
	// client's machine has acknowledged the answer. The session's mu guards it.
	told     queue
	toldSize int // bytes that the requests in told take
	counted  int // toldSize as Config.remembered has it
}

// So much is remembered of answered requests before the kernel is asked how many of the
// answers have arrived. It is asked when the next request comes, since that brings the
// acknowledgement of the answers before it. If none comes, it is asked at twice as much.
const (
	ToldAnswers = 32
	toldBytes   = 96 << 10
	// All sessions together may use 1/ToldShare of the memory budget for this. Beyond that,
	// answers count as arrived.
	ToldShare = 8
)

// emit gathers the answer to the oldest request, and those of Oncegate's own answers that come
// next.
func (o *outbox) emit(answer []byte) {
	o.mu.Lock()
	o.s.mu.Lock()
	p := o.s.popPending()
	o.s.watch.Gathered(&p.Request)
	silent := p.silent()
	o.gather(p, answer)
	o.s.mu.Unlock()
	if silent {
		o.s.letGo(p)
	}
	o.gatherReady()
	o.mu.Unlock()
}

// gather queues the answer to p, which has left the queue of requests. It also decides when
// p's memory is given back; mu and the session's mu are held.
func (o *outbox) gather(p *pending, answer []byte) {
	if p.silent() {
		return
	}
	if len(p.Batches) > 0 && !o.produced.Load() {
		o.produced.Store(true)
	}
	if p.Delivery != nil {
		p.Delivery.Add(o.nextAnswerAt(), answer)
	}
	if o.early && len(answer) > 0 {
		if answer[0] != 0 { // it has 16 MiB, so it can't follow the early byte
			o.noteEnd()
			peer.Cut(o.s.socket)
		}
		o.early, answer = false, answer[1:]
	}
	if len(answer) > 0 {
		o.parts = frame.Append(o.parts, answer)
		o.size += int64(len(answer))
	}
	p.upTo = o.written.Load() + o.size
	if !o.s.client.Ended.Load() && p.ReportsStampedSuccess() {
		if p.cost > 0 {
			o.s.memory.Release(p.cost)
			p.cost = 0
		}
		o.told.push(p)
		o.toldSize += len(p.Frame)
		return
	}
	p.spent, o.spent = o.spent, p
}

// nextAnswerAt returns how many bytes come before the next answer; mu is held.
func (o *outbox) nextAnswerAt() int64 {
	if o.early {
		return o.written.Load() + o.size - 1
	}
	return o.written.Load() + o.size
}

// emitReady gathers Oncegate's own answers at the head of the queue.
func (o *outbox) emitReady() {
	o.mu.Lock()
	o.gatherReady()
	o.mu.Unlock()
}

// gatherReady is emitReady with mu held.
func (o *outbox) gatherReady() {
	o.s.mu.Lock()
	defer o.s.mu.Unlock()
	for o.s.pending.size > 0 && o.s.pending.at(0).reply == replyLocal {
		p := o.s.popPending()
		o.gather(p, p.Response)
	}
}

// flush writes the gathered answers.
func (o *outbox) flush() {
	o.mu.Lock()
	o.s.watch.Writing(o.s.cfg.Clock, &o.s.cfg.Stats.Added)
	if len(o.parts) > 0 && !o.s.client.Gone.Load() {
		now := o.s.cfg.Clock.Now()
		if o.s.pipe.ProducerIDs().HadAny() && o.hasBacklog(now) {
			o.writeFirstByte(now)
		}
		o.wroteAt.Store(now)
	}
	var err error
	if len(o.parts) > 0 && !o.s.client.Gone.Load() {
		o.noteTold()
		o.written.Add(o.size) // before the client can have it
		var taken int64
		taken, err = o.writer.Write(o.s.socket, o.parts)
		o.taken.Store(o.written.Add(taken - o.size))
		o.probed = o.probed || err != nil // one more byte could complete an answer
	}
	clear(o.parts)
	o.parts, o.size = o.parts[:0], 0
	spent := o.spent
	o.spent = nil
	o.s.mu.Lock()
	o.countTold()
	ask := o.remembers(2*ToldAnswers, 2*toldBytes)
	o.s.mu.Unlock()
	o.mu.Unlock()
	o.s.letGoAll(spent)
	if err != nil {
		// The broker's answers are still read, since they tell what is stored. So are the client's requests:
		// without Oncegate, the broker may have stored them by now.
		o.clientEnds(o.arrived())
	} else if ask {
		o.forgetArrived()
	}
}

// noteTold writes to the journal what the client is about to be told; mu is held.
func (o *outbox) noteTold() {
	if o.s.cfg.Journal == nil || o.size == 0 {
		return
	}
	o.s.mu.Lock()
	defer o.s.mu.Unlock()
	for i := o.told.size - 1; i >= 0 && o.told.at(i).end() > o.written.Load(); i-- {
		o.s.pipe.Telling(&o.told.at(i).Request)
	}
}

// remembers reports whether told holds more than so many requests or bytes; the session's mu is
// held.
func (o *outbox) remembers(requests, bytes int) bool {
	return o.told.size > requests || o.toldSize > bytes
}

// forgetIfMany calls forgetArrived if that is worth a system call. It always is if all sessions
// together have used half of their share.
func (o *outbox) forgetIfMany() {
	o.s.mu.Lock()
	many := o.remembers(ToldAnswers, toldBytes) || o.s.cfg.remembered.Load() > o.s.cfg.Budget.Size()/ToldShare/2
	o.s.mu.Unlock()
	if many {
		o.forgetArrived()
	}
}

// forgetArrived lets go of the requests whose answers have arrived.
func (o *outbox) forgetArrived() {
	arrived := o.taken.Load()
	if o.s.cfg.remembered.Load() < o.s.cfg.Budget.Size()/ToldShare {
		arrived = peer.Received(o.s.socket, arrived)
	}
	o.letGoTold(arrived)
}

// letGoTold lets go of the requests whose answers lie within the first upTo bytes that were
// written. The clients have those.
func (o *outbox) letGoTold(upTo int64) {
	var list *pending
	o.s.mu.Lock()
	for o.told.size > 0 && o.told.at(0).end() <= upTo {
		p := o.told.pop()
		o.toldSize -= len(p.Frame)
		p.spent, list = list, p
	}
	o.countTold()
	o.s.mu.Unlock()
	for p := list; p != nil; p = p.spent {
		o.s.pipe.Told(&p.Request)
	}
	o.s.letGoAll(list)
}

// countTold brings the sum of all sessions up to date; the session's mu is held.
func (o *outbox) countTold() {
	if more := o.toldSize - o.counted; more != 0 {
		o.s.cfg.remembered.Add(int64(more))
		o.counted = o.toldSize
	}
}
