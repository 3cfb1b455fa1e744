package proxy

import (
	"context"
	"errors"
	"io"
	"net"
	"sync"
	"sync/atomic"

	"go.uber.org/zap"

	"github.com/oncegate/oncegate/dedup"
	"github.com/oncegate/oncegate/internal/wire"
	"github.com/oncegate/oncegate/proxy/budget"
	"github.com/oncegate/oncegate/proxy/frame"
	"github.com/oncegate/oncegate/proxy/topics"
)

// session is one client connection and its upstream connection. It has two halves, each a
// goroutine with fields of its own. requests reads the client, decides, and writes upstream.
// answers reads the broker's answers, learns from them, and writes to the client. The queue of
// pending requests connects them.
//
// Lock order: up.mu, out.mu, mu, then a window shard's or the receipts'.
type session struct {
	proxy    *Proxy
	endpoint *endpoint
	link     dedup.Link
	client   net.Conn
	host     string        // of the client; all loopback addresses are one host
	share    *budget.Share // of the client's machine
	topics   *topics.Table // of the cluster that the session is connected to
	who      atomic.Pointer[who]
	ctx      context.Context // ends when the session is torn down
	cancel   context.CancelFunc
	wake     chan struct{} // tells the request goroutine to submit a waiting batch again
	unwatch  func()        // stops watching for the end of the client's connection
	arrived  func() int64  // lastArrived, called only once

	redirected bool // the client uses the brokers' own addresses

	reader requests
	up     uplink
	out    outbox
	watch  stopwatch
	intake intake

	mu        sync.Mutex // guards what follows
	pending   queue
	deciding  *pending // a request that has claimed copies and is not in the queue yet
	unsent    [][]byte // requests that are gathered but not written upstream yet
	unheard   bool     // the last forwarded request gets no answer (acks=0)
	free      []*pending
	inputDone bool  // no more requests will come
	heard     int64 // number of answers from the broker
	silence   silence
	reads     int64 // how often the session has waited for the next request
	serving   bool  // a request has arrived at least in part, and may not be in the queue yet
	quiet     quiet
	idledOut  bool // closed for being idle; used by the proxy's tick only
	renewal   renewal

	producerID  atomic.Int64 // one more than the client's own that came last; 0 = none
	saslSeen    atomic.Bool  // the client authenticated the upstream connection itself
	hadProducer atomic.Bool  // it has had a producer id of Oncegate's own, so its end may open copies
	unstampable atomic.Bool  // the broker has refused what stamps need; batches pass as they come
	lanesWanted atomic.Bool  // a batch waits for one of its partition to be answered
	gaveUp      atomic.Bool  // the upstream has been silent for too long; see watchdog.go
	awaitsRoom  atomic.Bool  // an answer is there, and not read for want of memory
	heldSince   atomic.Int64 // since when large answers wait to be written, on the proxy's clock; 0 = none do
	caughtUp    atomic.Int64 // when the kernel last held no unread request, on the proxy's clock
	parting     atomic.Bool  // the upstream's side has ended the session

	passes atomic.Pointer[promised] // how the last request passed without protection; nil if it did not
}

// who is how the client has named itself, for logs and counters.
type who struct {
	name  string
	place string // the client as receipts know it: user, client id and host
	log   *zap.Logger
}

func (s *session) log() *zap.Logger { return s.who.Load().log }
func (s *session) name() string     { return s.who.Load().name }

// turn is a mutex that may be held while waiting for the network or a timer. It is a channel,
// so that the clock of testing/synctest goes on while a goroutine waits for it.
type turn chan struct{}

func (t turn) Lock()   { t <- struct{}{} }
func (t turn) Unlock() { <-t }

// onOwnStack runs f in a new goroutine, and waits for it. It is for rare work that needs a deep
// stack, which an idle connection would keep.
func onOwnStack(f func()) {
	var running sync.WaitGroup
	running.Go(f)
	running.Wait()
}

func (s *session) wakeUp() {
	select {
	case s.wake <- struct{}{}:
	default:
	}
}

// run serves the session until both sides are done.
func (s *session) run() {
	err := s.reader.read()
	if s.parting.Load() {
		err = frame.ErrStopped
	}
	s.logEnd(err)
	if isEnd(err) {
		s.clientEnds(s.arrived())
	}
	s.reader.flush()
	s.mu.Lock()
	s.inputDone = true
	finished := s.isFinished()
	s.mu.Unlock()
	if finished {
		s.cancel() // before the lock, which a renewal may hold
	}
	s.up.mu.Lock()
	up := s.up.conn
	s.up.mu.Unlock()
	if up != nil {
		if finished {
			s.finish()
		}
		<-s.up.done
		s.linger()
	}
	s.tearDown()
}

// isEnd reports whether reading from a client ended because the client closed the connection,
// or because it broke.
func isEnd(err error) bool {
	var bad *frame.Error
	return err != frame.ErrStopped && err != errRefused && !errors.As(err, &bad)
}

func (s *session) logEnd(err error) {
	var bad *frame.Error
	switch {
	case errors.As(err, &bad):
		s.proxy.stats.BadFrames.Add(1)
		s.log().Warn("closed a client connection: " + bad.Reason)
	case err != io.EOF && err != frame.ErrStopped && err != errRefused && !errors.Is(err, net.ErrClosed):
		s.log().Debug("a client connection broke", zap.Error(err))
	}
}

// awaitsProduce reports whether a Produce request waits for its answer, or a question of Oncegate's
// own that comes before one; mu is held.
func (s *session) awaitsProduce() bool {
	for i := range s.pending.size {
		if r := s.pending.at(i).reply; r == replyProduce || r == replyAsked {
			return true
		}
	}
	return false
}

// tearDown ends what is left of the session. For batches without an answer, it is unknown
// whether they are stored.
func (s *session) tearDown() {
	s.cancel()
	s.unwatch()
	s.clientEnds(anything) // first, since Close may write; see peer.Cut
	s.client.Close()
	s.awaitRenewal()
	s.reader.login.end()
	if s.up.conn != nil {
		s.up.conn.Close()
		s.endpoint.disconnected()
	}
	s.mu.Lock()
	left := make([]*pending, 0, s.pending.size)
	for s.pending.size > 0 {
		left = append(left, s.pending.pop())
	}
	s.mu.Unlock()
	for _, p := range left {
		s.lose(p)
		s.letGo(p)
	}
	s.out.mu.Lock()
	spent := s.out.spent
	s.out.spent = nil
	s.out.mu.Unlock()
	s.letGoAll(spent)
	s.reader.leave()
	for _, p := range s.reader.producers {
		s.giveBack(p)
	}
	s.reader.in.Drop()
}

// newPending takes a pending request from the session's free list.
func (s *session) newPending(h *wire.RequestHeader) *pending {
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
	p.key, p.version, p.correlationID = h.Key, h.Version, h.CorrelationID
	p.since = s.proxy.now()
	return p
}

// letGo gives back the memory that p holds.
func (s *session) letGo(p *pending) {
	if p.chunk != nil {
		p.chunk.Release()
	}
	if p.cost > 0 {
		s.release(p.cost)
	}
	if len(p.batches) > keptPartitions || cap(p.split) > frame.ReadChunk {
		return // too much for an idle connection to hold
	}
	clear(p.stamps) // they point to copies and records
	*p = pending{batches: p.batches[:0], stamps: p.stamps[:0], answer: p.answer[:0], split: p.split[:0]}
	s.mu.Lock()
	if len(s.free) < 2*toldAnswers {
		s.free = append(s.free, p)
	}
	s.mu.Unlock()
}

// release gives memory of the budget back.
func (s *session) release(cost int64) { s.proxy.budget.Release(cost, s.share) }

func (s *session) letGoAll(list *pending) {
	for list != nil {
		p := list
		list = p.spent
		s.letGo(p)
	}
}

// wakeUp wakes the session of a link, unless it has ended.
func (p *Proxy) wakeUp(l dedup.Link) {
	if s, ok := p.links.Load(l); ok {
		s.(*session).wakeUp()
	}
}

// isOpen reports whether a client's connection is open, or its end is not noted yet.
func (p *Proxy) isOpen(l dedup.Link) bool {
	_, ok := p.links.Load(l)
	return ok
}
