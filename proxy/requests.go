package proxy

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
	"go.uber.org/zap"

	"github.com/oncegate/oncegate/internal/wire"
	"github.com/oncegate/oncegate/proxy/frame"
	"github.com/oncegate/oncegate/proxy/lanes"
	"github.com/oncegate/oncegate/proxy/writers"
)

// requests is the half of a session that reads the client's requests. Its fields are used by
// its own goroutine only.
type requests struct {
	*session
	in      *frame.Reader
	produce wire.Produce

	login  *login       // nil if the client need not log in, or has done so
	tokens *wire.Tokens // set after a SaslHandshake of version 0
	user   string       // the user that the client has logged in as, or its certificate's subject

	mechanism  string // of a login that is passed on
	identified bool   // see identify

	writer    *writers.Writer   // the client that the connection belongs to; nil before its first request
	producers []*lanes.Producer // they stamp this session's batches; changed under its mu
	inTurn    int               // the producer that had a free lane last; it is tried first
	looked    look              // see isNewest
	solo      solo              // the last one that begins has found
	handlesAt uint64            // the version of the topics' handles at the last request

	confirmed      map[uint32]struct{} // see confirmTopics; by handle
	loginConfirmed bool                // see confirmLogin
	sureOf         int                 // the topic of this request that was just confirmed for a retry, by its index; −1 for none

	stop       stopping
	aheadSince int64 // see noticeBacklog

	taking     bool // the current frame has waited for more memory; see doneTaking
	localReady bool // one of Oncegate's own answers may be next
}

// read handles the client's requests until the client or Oncegate ends the connection.
func (s *requests) read() error {
	defer s.doneTaking()
	for {
		s.doneTaking()
		if err := s.awaitRoom(); err != nil {
			return err
		}
		size, err := s.in.Head()
		if err != nil {
			return err
		}
		token := s.tokens != nil && s.tokens.Due(size)
		if err := s.checkSize(size, token); err != nil {
			return err
		}
		cost := int64(0)
		if size > frame.MinChunk && !s.in.Buffered(frame.LengthPrefix+size) {
			if cost, err = s.takeInSteps(int64(size)); err != nil {
				return err
			}
		}
		if s.parting.Load() {
			s.release(cost)
			return frame.ErrStopped
		}
		request, c, err := s.in.Whole(size)
		if err != nil {
			s.release(cost)
			return err
		}
		s.noteRead(size)
		if token {
			err = s.routeToken(request)
			s.passed(cost)
		} else {
			err = s.route(request, c, cost)
		}
		if err != nil {
			return err
		}
	}
}

// largestBeforeLogin is the size of the largest frame that a client may send before it has
// logged in, in bytes. PLAIN and SCRAM take some hundred.
const largestBeforeLogin = frame.MinChunk

// checkSize refuses frames that are too short or too long.
func (s *requests) checkSize(size int, token bool) error {
	switch {
	case s.login != nil && size > largestBeforeLogin:
		return &frame.Error{Reason: fmt.Sprintf("a frame of %d bytes came before authentication: LISTEN_SASL_FILE is set, so clients need security.protocol=SASL_PLAINTEXT or SASL_SSL", size)}
	case token && size > largestToken:
		return &frame.Error{Reason: fmt.Sprintf("a SASL token of %d bytes is larger than %d", size, largestToken)}
	case !token && size < wire.MinFrame:
		return &frame.Error{Reason: fmt.Sprintf("a frame of %d bytes is too short for a Kafka request", size)}
	}
	return nil
}

// A frame may take up to stepUp times the memory of what has already arrived of it.
const stepUp = 8

// A frame of up to 1/smallShare of the budget may take its memory at once.
const smallShare = 64

// takeInSteps takes the memory for a frame that has not arrived completely. It takes it in steps,
// as the bytes arrive: a client that only announces large frames must not starve the others. A
// smaller frame gets all its memory at once while half of the budget is free, since each step
// costs a copy.
func (s *requests) takeInSteps(size int64) (cost int64, err error) {
	s.noteServing()
	if err := s.in.Need(frame.MinChunk); err != nil {
		return 0, err
	}
	memory := s.proxy.budget
	if size <= memory.Size()/smallShare && memory.TryWithin(size, memory.Size()/2, s.share) {
		return size, nil
	}
	for come := int64(frame.MinChunk); cost < size; come = cost {
		next := come * stepUp
		if size < 2*next {
			next = size // which saves a copy
		}
		if err = s.take(next-cost, cost > 0); err == nil {
			cost = next
			err = s.in.Need(int(cost))
		}
		if err != nil {
			s.release(cost)
			return 0, err
		}
	}
	return cost, nil
}

// noteServing records that the client is not idle, though the queue may be empty.
func (s *requests) noteServing() {
	s.mu.Lock()
	s.serving = true
	s.mu.Unlock()
}

// mostPending is how many requests of one connection may be unanswered. The bookkeeping for a
// small request takes many times its size. Without a limit, a client that keeps sending and
// reads no answers would use up the memory.
const mostPending = 1024

// awaitRoom waits while too many requests are unanswered. It runs before each request.
func (s *requests) awaitRoom() error {
	for {
		s.mu.Lock()
		full := s.pending.size >= mostPending
		s.reads++
		s.serving = false
		s.mu.Unlock()
		if !full {
			return nil
		}
		if err := s.await(nil, nil); err != nil {
			return err
		}
	}
}

var errGaveUp = errors.New("waited too long")

// await waits until the session is woken, changed is closed, or giveUp fires.
func (s *requests) await(changed <-chan struct{}, giveUp <-chan time.Time) error {
	s.flush()
	select {
	case <-s.wake:
		return nil
	case <-changed:
		return nil
	case <-giveUp:
		return errGaveUp
	case <-s.ctx.Done():
		return s.ctx.Err()
	}
}

// reserve takes memory from the budget for a request that has arrived.
func (s *requests) reserve(size int) (int64, error) {
	return int64(size), s.take(int64(size), false)
}

// take takes memory from the budget. While there is none, Oncegate does not read from the
// client, which slows the client down. more is set if the current frame holds some memory
// already.
func (s *requests) take(n int64, more bool) error {
	if s.proxy.budget.TryAcquire(n, s.share) {
		return nil
	}
	s.flush()
	s.proxy.stats.BudgetWaits.Add(1)
	var holder any
	if more {
		holder, s.taking = s.session, true
	}
	began := time.Now()
	err := s.proxy.budget.Acquire(s.ctx, n, s.share, holder)
	s.in.Excuse(time.Since(began))
	return err
}

// doneTaking tells the budget that the current frame needs no more memory. Until then it may be the
// one frame that can take more than there is.
func (s *requests) doneTaking() {
	if s.taking {
		s.taking = false
		s.proxy.budget.Done(s.session)
	}
}

// route decides by the api key what to do with a request. It is responsible for giving cost
// back.
func (s *requests) route(request []byte, c *frame.Chunk, cost int64) error {
	h, err := wire.ParseRequestHeader(request[frame.LengthPrefix:])
	if err != nil {
		s.release(cost)
		return &frame.Error{Reason: fmt.Sprintf("a request's header can't be read: %v", err)}
	}
	if wire.AsksWhoWeAre(&h) {
		s.release(cost)
		s.answerWith(&h, wire.WeAreOncegate())
		return nil
	}
	s.setName(h.ClientID)
	if s.login != nil && h.Key != int16(kmsg.ApiVersions) {
		s.release(cost)
		return s.logIn(&h, request)
	}
	if h.Key == int16(kmsg.Produce) {
		return s.routeProduce(&h, request, c, cost)
	}
	if !s.proxy.allows(h.Key) {
		s.release(cost)
		return s.forbid(&h, request)
	}
	if isSASL(h.Key) {
		if passes, err := s.routeSASL(&h, request); err != nil || !passes {
			s.release(cost)
			return err
		}
	}
	p := s.newPending(&h)
	p.reply = replyFor(h.Key, h.Version)
	if repeatable(h.Key) {
		if cost == 0 && len(request) > frame.MinChunk {
			if cost, err = s.reserve(len(request)); err != nil {
				return err
			}
		}
		p.keep(request, c, cost)
		s.forward(p, request)
		return nil
	}
	s.forward(p, request)
	s.passed(cost)
	return nil
}

// passed gives a request's memory back after the request was written.
func (s *requests) passed(cost int64) {
	if cost > 0 {
		s.doneTaking() // the write takes as long as the broker hangs
		s.flush()
		s.release(cost)
	}
}

// setName remembers the client id of a request.
func (s *requests) setName(clientID []byte) {
	if len(clientID) > longestClientID {
		clientID = shorten(clientID)
	}
	if s.writer == nil || s.name() != string(clientID) {
		s.leave()
		s.nameClient(string(clientID))
		s.writer = s.proxy.writers.Joins(s.who.Load().place)
	}
}

// leave records that the connection no longer belongs to the client that it belonged to.
func (s *requests) leave() {
	if s.writer != nil {
		s.proxy.writers.Leaves(s.writer)
		s.writer = nil
	}
}

func (s *requests) nameClient(id string) {
	s.who.Store(&who{name: id, place: placeOf(s.user, id, s.host), log: s.proxy.log.WithLazy(zap.String("client_id", id), zap.Stringer("client", s.client.RemoteAddr()), zap.Stringer("broker", s.endpoint))})
}

// placeOf returns a digest that names a client. So the journal holds no names of users.
func placeOf(user, id, host string) string {
	sum := sha256.Sum256([]byte(user + "\x00" + id + "\x00" + host))
	return string(sum[:16])
}

// replyFor returns what to do with the answer to a request other than Produce.
func replyFor(key, version int16) reply {
	if kmsg.Key(key) == kmsg.ApiVersions || wire.CarriesAddresses(key, version) {
		return replyRewrite
	}
	return replyPass
}

// repeatable reports whether a request can be sent twice without harm. Then Oncegate can
// repair a broken upstream connection, and the client need not notice.
func repeatable(key int16) bool {
	switch kmsg.Key(key) {
	case kmsg.Metadata, kmsg.ApiVersions, kmsg.FindCoordinator, kmsg.DescribeCluster, kmsg.ListOffsets, kmsg.OffsetForLeaderEpoch:
		return true
	}
	return false
}

// keep keeps a request in memory, so that it can be sent again.
func (p *pending) keep(request []byte, c *frame.Chunk, cost int64) {
	if c != nil {
		c.Retain()
	}
	p.chunk, p.request, p.sent, p.cost = c, request, request, cost
}

// forward queues a request for the broker. If p is not nil, it is queued for the answer.
// Nothing is written before flush.
func (s *requests) forward(p *pending, request []byte) {
	s.mu.Lock()
	if p != nil {
		s.pending.push(p)
		s.follow(p)
	} else {
		s.unheard, s.renewal.withoutAcks = true, true
	}
	s.unsent = frame.Append(s.unsent, request)
	s.mu.Unlock()
}

// follow records that p is to be written upstream behind the earlier requests; mu is held.
func (s *session) follow(p *pending) {
	s.renewal.unwritten++
	p.behindUnheard, s.unheard = s.unheard, false
}

// flush writes what was gathered, in both directions. It runs before the request goroutine
// blocks.
func (s *requests) flush() {
	s.flushUpstream()
	if s.localReady {
		s.localReady = false
		s.emitReady()
		s.flushClient()
	}
}

// enqueueAnswered puts p in the queue together with its answer.
func (s *requests) enqueueAnswered(p *pending) {
	p.reply = replyLocal
	s.localReady = true
	s.mu.Lock()
	missed := s.push(p)
	s.mu.Unlock()
	s.readMissed(missed)
}

// push puts p in the queue. If its client has closed the connection meanwhile, push returns
// what it leaves open; mu is held.
func (s *session) push(p *pending) (missed []unread) {
	s.deciding = nil
	s.pending.push(p)
	if s.out.ended.Load() {
		return s.miss(p)
	}
	return nil
}

var (
	errRefused   = errors.New("the client could not log in")
	errOvertaken = errors.New("the client has come back on another connection")
)

// longestClientID is the length up to which a client id is kept as it is, in bytes. The
// protocol allows 32 KiB.
const longestClientID = 256

// shorten returns the name that stands for a longer client id: its beginning, and a digest.
func shorten(clientID []byte) []byte {
	digest := sha256.Sum256(clientID)
	return fmt.Appendf(nil, "%s…%x", clientID[:longestClientID-len("…")-2*len(digest)], digest)
}
