package proxy

import (
	"context"
	"errors"
	"iter"
	"net"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"go.uber.org/zap"

	"github.com/oncegate/oncegate/dedup"
	"github.com/oncegate/oncegate/internal/peer"
	"github.com/oncegate/oncegate/internal/wire"
	"github.com/oncegate/oncegate/proxy/frame"
)

// uplink is a session's connection to its broker.
type uplink struct {
	mu       turn     // serialises writing, connecting and sending again
	conn     net.Conn // nil before the first request; changed under mu and the session's mu
	done     chan struct{}
	writing  [][]byte // segments that are being written; takes turns with the session's unsent
	writer   frame.Writer
	wasReset atomic.Bool // a write has found conn reset; the kernel tells that only once
}

// flushUpstream writes the gathered requests. It does not report a failed write. The answer
// goroutine notices that the connection has ended, and only it decides whether the requests
// are sent again.
func (s *session) flushUpstream() {
	s.mu.Lock()
	nothing := len(s.unsent) == 0
	s.mu.Unlock()
	if nothing {
		return
	}
	s.up.mu.Lock()
	defer s.up.mu.Unlock()
	if s.connectOnce() != nil {
		return
	}
	s.mu.Lock()
	s.watch.forward(s.proxy)
	segments := s.unsent
	s.unsent, s.up.writing = s.up.writing[:0], segments
	s.renewal.unwritten = 0
	s.mu.Unlock()
	if _, err := s.up.writer.Write(s.up.conn, segments); err != nil {
		s.up.wasReset.Store(isReset(err))
		s.up.conn.Close()
	}
}

// haveUpstream makes sure that there is an upstream connection before a batch is decided on.
// Then it is known which cluster the connection leads to, and whether the broker may have
// another log.
func (s *session) haveUpstream() error {
	if s.upstream() != nil {
		return nil
	}
	s.up.mu.Lock()
	defer s.up.mu.Unlock()
	return s.connectOnce()
}

// connectOnce opens the first upstream connection if there is none. If that fails, it ends the
// session; up.mu is held.
func (s *session) connectOnce() error {
	if s.up.conn != nil {
		return nil
	}
	err := s.connect()
	if err == nil {
		return nil
	}
	if s.ctx.Err() == nil {
		level := zap.WarnLevel
		if s.endpoint.away.Swap(true) {
			level = zap.DebugLevel // clients try again all the time
		}
		s.log().Log(level, "can't connect to the broker; closed the client's connection", zap.Error(err))
	}
	// The client gets a reset, as from a broker that is down. If its connection ended in order
	// before the first answer, some clients would report a wrong configuration.
	peer.Reset(s.client)
	s.kill()
	return err
}

// connect opens the session's first upstream connection; up.mu is held.
func (s *session) connect() error {
	if s.ctx.Err() != nil {
		return s.ctx.Err()
	}
	var up net.Conn
	var ends time.Time
	var err error
	onOwnStack(func() { up, ends, err = s.endpoint.dial(s.ctx) })
	if err != nil {
		return err
	}
	s.topics = s.proxy.topics.Load()
	s.endpoint.connected()
	s.mu.Lock()
	s.adopt(up, ends)
	s.mu.Unlock()
	s.up.done = make(chan struct{})
	a := &answers{session: s}
	go a.read()
	return nil
}

// kill ends the session from outside.
func (s *session) kill() {
	s.cancel()
	peer.Cut(s.client)
	if up := s.upstream(); up != nil {
		up.Close()
	}
}

func (s *session) upstream() net.Conn {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.up.conn
}

// resume repairs up, a broken upstream connection. It connects again and sends every
// unanswered request again, in order, with the same producer id, epoch and sequence. So the
// broker appends only what it doesn't have yet. The client notices only a delay. If the
// connection can't be repaired, resume returns false, and the session has to end.
func (s *answers) resume(up net.Conn, cause error) bool {
	var bad *protocolError
	if errors.As(cause, &bad) {
		s.log().Error("closed a connection: "+bad.reason, zap.String("hint", "this is a fault of Oncegate or of the broker; please report it"))
		return false
	}
	if !s.lockBroken(up) {
		return s.ctx.Err() == nil
	}
	defer s.up.mu.Unlock()
	up.Close()
	if s.ctx.Err() != nil {
		return false
	}
	// The broker's log may have changed.
	s.endpoint.leadershipDoubtful()
	deadline, ok := s.resumable()
	if !ok {
		return false
	}
	s.log().Info("the upstream connection broke; sending its unanswered requests again", zap.Error(cause))
	s.proxy.stats.Reconnects.Add(1)
	for ; ; s.resumed++ {
		if !s.pause(s.resumed, deadline) {
			if s.ctx.Err() != nil {
				return false
			}
			s.proxy.stats.GaveUp.Add(1)
			s.log().Warn("gave up on unanswered requests; the client has to send again", zap.Duration("after", s.proxy.cfg.GiveUp))
			s.answerAll(codeRequestTimedOut)
			return false
		}
		ctx, cancel := context.WithDeadline(s.ctx, deadline)
		up, ends, err := s.endpoint.dial(ctx)
		cancel()
		switch {
		case err == nil && !s.sameCluster():
			up.Close()
			s.answerAll(codeNotLeader)
			return false
		case err == nil:
			if err = s.sendAgain(up, ends); err == nil {
				s.resumed++ // counts as a failed attempt until the broker answers
				return true
			}
			up.Close()
			if err == errClientGone {
				return false
			}
		case s.leaderMoved():
			s.log().Info("another broker may lead a partition now; the client has to send again", zap.Error(err))
			s.answerAll(codeNotLeader)
			return false
		}
		s.log().Debug("sending again failed", zap.Int("attempt", s.resumed), zap.Error(err))
	}
}

// resumable reports whether everything unanswered may be sent again, and until when to try.
//
// It may not once the client has closed its connection. The client then sends again itself, or
// has given up, and an old value must not be stored behind a newer one. It may not either if
// the broker may have refused a batch with acks=0: then only the end of the connection tells
// the client.
func (s *session) resumable() (deadline time.Time, ok bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.saslSeen.Load() || s.inputDone || s.out.gone.Load() || !s.awaitsProduce() {
		return time.Time{}, false
	}
	oldest := int64(0)
	for p := range s.written() {
		if p.sent == nil || p.reply == replyProduce && !p.repeatable() || oldest == 0 && p.behindUnheard {
			return time.Time{}, false
		}
		if oldest == 0 {
			oldest = p.since
		}
	}
	if oldest == 0 { // nothing was written yet
		oldest = s.pending.at(0).since
	}
	return s.proxy.started.Add(time.Duration(oldest)).Add(s.proxy.cfg.GiveUp), true
}

// written returns the unanswered requests that were written upstream. Requests that came while
// there was no connection are written later; mu is held.
func (s *session) written() iter.Seq[*pending] {
	return func(yield func(*pending) bool) {
		left := -s.renewal.unwritten
		for i := range s.pending.size {
			if s.pending.at(i).reply != replyLocal {
				left++
			}
		}
		for i := 0; left > 0; i++ {
			if p := s.pending.at(i); p.reply != replyLocal {
				if left--; !yield(p) {
					return
				}
			}
		}
	}
}

// pause waits before an attempt to connect. There is no wait before the first one. After that
// the time doubles, up to a second. It is partly random, so that many sidecars don't come back
// at once. pause returns false when the deadline has passed.
func (s *session) pause(attempt int, deadline time.Time) bool {
	if time.Until(deadline) <= 0 || s.gaveUp.Load() {
		return false
	}
	if attempt == 0 {
		return true
	}
	wait := min(time.Second, 25*time.Millisecond<<min(attempt, 6))
	wait = wait/2 + s.proxy.cfg.Jitter(wait/2)
	timer := time.NewTimer(min(wait, time.Until(deadline)))
	defer timer.Stop()
	select {
	case <-timer.C:
		return time.Now().Before(deadline)
	case <-s.ctx.Done():
		return false
	}
}

// errCopyRefused ends a session if the broker refuses what Oncegate has sent again for an
// idempotent client. The first copy may be stored, so the client gets no answer; see answerAll.
// It also ends a session if a broker may have refused an earlier copy unheard (see keepsOrder), or
// may have forgotten one (see findForgotten).
var errCopyRefused = errors.New("the broker refused a batch that may be stored")

// isRefusedForNow reports whether an answer means "not stored, try again" to a client.
func isRefusedForNow(told wire.ProduceResponsePartition) bool {
	code := told.ErrorCode
	return code != codeRequestTimedOut && code != dedup.CodeNotEnoughAfterAppend && kerr.IsRetriable(kerr.ErrorForCode(code))
}

var errClientGone = errors.New("the client has closed its connection")

// sendAgain writes everything that was written and has no answer to up. From then on the
// session uses up; up.mu is held.
func (s *session) sendAgain(up net.Conn, ends time.Time) error {
	s.mu.Lock()
	if s.inputDone || s.out.gone.Load() { // connecting may have taken a while
		s.mu.Unlock()
		return errClientGone
	}
	var segments [][]byte
	for p := range s.written() {
		segments = append(segments, p.sent)
		p.resent = true
	}
	s.watch.forward(s.proxy)
	s.adopt(up, ends)
	s.mu.Unlock()
	s.proxy.stats.Resent.Add(uint64(len(segments)))
	_, err := s.up.writer.Write(up, segments)
	return err
}

// sameCluster reports whether the upstream addresses still lead to the cluster that the
// session's producer ids and topics belong to.
func (s *session) sameCluster() bool { return s.topics == s.proxy.topics.Load() }

// leaderMoved reports whether another broker now leads a partition that this session waits
// for. The client then has to go there. It sends its retry to the listener
// of that broker, which knows whether it has the batch. If Oncegate can't tell who leads, the
// client has to find out itself.
func (s *answers) leaderMoved() bool {
	s.proxy.cfg.Cluster.Refresh()
	if s.endpoint.node < 0 {
		return false
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	leads := false
	for i := range s.pending.size {
		p := s.pending.at(i)
		if p.reply != replyProduce || s.asked.Peek(p.request[frame.LengthPrefix:]) != nil {
			continue
		}
		for j := range s.asked.Partitions {
			part := &s.asked.Partitions[j]
			leader, ok := s.proxy.cfg.Cluster.Leader(s.topics.Name(part.Topic, part.TopicID), part.Index)
			if ok && leader != s.endpoint.node {
				return true
			}
			leads = leads || ok
		}
	}
	return !leads
}

// answerAll answers the unanswered Produce requests at the head of the queue with a retriable
// error. Nobody knows whether their batches are stored.
//
// An idempotent client could take any error for "not stored", and use the sequences
// for other records. So it only sees its connection end, as without Oncegate.
func (s *answers) answerAll(code int16) {
	for {
		s.mu.Lock()
		if s.pending.size == 0 || s.pending.at(0).reply != replyProduce {
			s.mu.Unlock()
			break
		}
		p := s.pending.at(0)
		s.mu.Unlock()
		if s.asked.Peek(p.request[frame.LengthPrefix:]) != nil || p.hasOwnSequences() {
			break
		}
		s.lose(p)
		answer := s.asked.AppendResponse(make([]byte, frame.LengthPrefix, 256), func(i int) wire.PartitionAnswer {
			if p.batches[i].own {
				return p.batches[i].answer
			}
			s.proxy.stats.Clients.Failed(s.name(), code)
			return failure(code)
		})
		frame.SetLength(answer)
		s.fail(p)
		s.emit(answer)
	}
	s.flushClient()
}
