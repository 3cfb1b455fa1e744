package relay

import (
	"context"
	"errors"
	"io"
	"net"
	"sync"
	"sync/atomic"

	"go.uber.org/zap"

	"github.com/oncegate/oncegate/internal/kafka/frame"
	"github.com/oncegate/oncegate/internal/report/notice"
	"github.com/oncegate/oncegate/internal/socket/peer"
	"github.com/oncegate/oncegate/proxy/conn/intake"
	"github.com/oncegate/oncegate/proxy/conn/login"
	"github.com/oncegate/oncegate/proxy/produce"
	"github.com/oncegate/oncegate/proxy/report/stopwatch"
	"github.com/oncegate/oncegate/proxy/step"
)

// Session is one client connection and its upstream connection. It has two halves, each a
// goroutine with fields of its own. requestReader reads the client's requests, decides on them, and writes
// upstream. responseReader reads the broker's responses, learns from them, and writes to the client. The
// queue of pending requests connects them.
//
// Lock order: up.mu, out.mu, mu, then a window shard's or the receipts'.
type Session struct {
	cfg        *Config
	socket     net.Conn
	redirected bool
	client     step.Client
	cancel     context.CancelFunc // ends client.Ctx
	wake       chan struct{}      // tells the request goroutine to look again at what it waits for
	unwatch    func()             // stops watching for the end of the client's connection

	pipe     produce.Pipeline
	reader   requestReader
	up       uplink
	out      outbox
	position position
	watch    stopwatch.Watch
	memory   intake.Reader
	pace     intake.Pace

	mu            sync.Mutex // guards what follows
	pending       queue[*pending]
	free          []*pending
	inputDone     bool  // no more requests will come
	responseCount int64 // number of responses from the broker
	silence       silence
	reads         int64 // how often the session has waited for the next request
	serving       bool  // a request has arrived at least in part, and may not be in the queue yet
	quiet         quiet
	idledOut      bool // closed for being idle; used by Watch only

	awaitsRoom  atomic.Bool  // a response has arrived, but there is no memory to read it
	heldSince   atomic.Int64 // since when large responses wait to be written; 0 = none do
	halfClosing atomic.Bool  // the upstream connection has ended, so the session ends; see halfClose

	drain atomic.Pointer[drain] // nil until a shutdown sets a deadline
}

// New returns a session that ends when ctx does, or earlier. The caller must call Run or Refuse.
func New(ctx context.Context, cfg *Config, from Accepted) *Session {
	s := &Session{cfg: cfg, socket: from.Socket, redirected: from.Redirected, wake: make(chan struct{}, 1)}
	s.position.ended = make(chan struct{})
	ctx, s.cancel = context.WithCancel(ctx)
	s.client = step.Client{
		Common: cfg.Common, Conn: conn{s}, Ctx: ctx, Link: from.Link, Endpoint: from.Endpoint, Topics: cfg.Kafka.Topics(),
		Host: from.Host, Addr: s.socket.RemoteAddr(), User: login.Certified(s.socket),
	}
	s.client.SetName("")
	s.pipe.Init(cfg.Produce, &s.client, conn{s}, s.rewriteProduced)
	s.up.s, s.up.mu = s, make(chanMutex, 1)
	s.up.flushSoon = func() {
		s.up.isFlushDue.Store(false)
		s.up.flush()
	}
	s.out.s, s.out.arrived = s, sync.OnceValue(s.out.lastArrived)
	s.out.noteClosed = sync.OnceFunc(s.out.recordClose)
	r := &s.reader
	r.s, r.in = s, frame.New(s.socket, cfg.MaxFrame, cfg.FrameTimeout, r.flush)
	r.in.AfterStop, r.in.Short = r.afterStop, r.isTokenDue
	s.memory = intake.Reader{Ctx: ctx, Frames: r.in, Budget: cfg.Budget, Share: from.Share, Flush: r.flush, Waits: &cfg.Stats.BudgetWaits}
	r.login.Init(ctx, cfg.Login, conn{s}, from.Host)
	return s
}

// Refuse closes the connection without serving it.
func (s *Session) Refuse() {
	s.cancel()
	s.reader.login.End()
	s.socket.Close()
}

// Client returns what is known of the client.
func (s *Session) Client() *step.Client { return &s.client }

// Pipeline returns the pipeline that handles the client's Produce requests.
func (s *Session) Pipeline() *produce.Pipeline { return &s.pipe }

func (s *Session) wakeUp() {
	select {
	case s.wake <- struct{}{}:
	default:
	}
}

// Run serves the session until both sides are done.
func (s *Session) Run() {
	s.cfg.Clients.Add(&s.client)
	defer s.cfg.Clients.Remove(&s.client)
	// The request goroutine can't see the client's end while it waits for a broker.
	s.unwatch = s.cfg.Ends.Add(s.socket, s.out.noteDisconnect)
	err := s.reader.read()
	if s.halfClosing.Load() {
		err = frame.ErrStopped
	}
	s.logEnd(err)
	if isDisconnect(err) {
		s.out.recordDisconnect(s.out.arrived())
	}
	if s.reader.stop.halfClosed { // a client with acks=0 may never read, so its next write must fail
		peer.Reset(s.socket)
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
	done := s.up.done
	s.up.mu.Unlock()
	if done != nil {
		if finished {
			s.finish()
		}
		<-done
		<-s.client.Ctx.Done() // a detached session has no response goroutine
		s.out.flush()
		s.linger()
	}
	s.tearDown()
}

// Kill ends the session from outside.
func (s *Session) Kill() {
	s.cancel()
	peer.Cut(s.socket)
	if up := s.up.current(); up != nil {
		up.Close()
	}
}

// isDisconnect reports whether reading from a client ended because the client closed the connection,
// or because it broke.
func isDisconnect(err error) bool {
	return err != frame.ErrStopped && err != login.ErrRefused && refusalOf(err) == nil
}

// refusalOf returns the warning for an error about a request that Oncegate does not take, and nil for any other error.
func refusalOf(err error) *notice.Error {
	bad, isBadFrame := errors.AsType[*frame.Error](err)
	switch {
	case !isBadFrame:
		refusal, _ := errors.AsType[*notice.Error](err)
		return refusal
	case bad == frame.ErrTLS:
		return &notice.Error{Kind: notice.ClientUsesTLS, Value: bad.Reason}
	case frame.IsHTTP(bad):
		return &notice.Error{Kind: notice.ClientUsesHTTP, Value: bad.Reason}
	}
	return &notice.Error{Kind: notice.BadRequest, Value: bad.Reason}
}

func (s *Session) logEnd(err error) {
	switch refusal := refusalOf(err); {
	case refusal != nil:
		s.cfg.Stats.BadFrames.Add(1)
		refusal.Kind.LogWith(s.client.Log(), refusal.Value)
	case err != io.EOF && err != frame.ErrStopped && err != login.ErrRefused && !errors.Is(err, net.ErrClosed):
		s.client.Log().Debug("a client connection broke", zap.Error(err))
	}
}

// tearDown ends what is left of the session. For batches without a response, it is unknown
// whether they are stored.
func (s *Session) tearDown() {
	s.cancel()
	s.unwatch()
	s.out.recordDisconnect(allBytes) // first, since Close may write; see peer.Cut
	s.socket.Close()
	s.up.awaitRenewal()
	s.reader.login.End()
	if s.up.conn != nil {
		s.up.conn.Close()
		s.client.Endpoint.Disconnected()
	}
	s.pipe.Writers().Close()
	s.mu.Lock()
	s.up.held = release(s.up.held)
	left := make([]*pending, 0, s.pending.size)
	for s.pending.size > 0 {
		left = append(left, s.pending.pop())
	}
	s.mu.Unlock()
	for _, p := range left {
		s.pipe.Lost(&p.Request)
		s.release(p)
	}
	s.out.mu.Lock()
	toRelease := s.out.toRelease
	s.out.toRelease = nil
	s.out.mu.Unlock()
	s.releaseAll(toRelease)
	s.pipe.Close()
	s.reader.in.Drop()
}
