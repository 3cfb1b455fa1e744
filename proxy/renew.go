package proxy

import (
	"net"
	"sync"
	"time"

	"go.uber.org/zap"

	"github.com/oncegate/oncegate/internal/peer"
)

// A broker may limit how long an authentication lasts (KIP-368). It closes a connection at the
// first request after that time. If Oncegate itself has logged in, it replaces the session's
// upstream connection before that. It opens a new connection while the old one is still used.
// Requests in flight on the old one are answered there, and later requests use the new one.
// The client notices nothing.
//
// If the client logs in to the broker itself, it also renews its login itself, on the same
// connection. Oncegate does nothing then.

// A connection is replaced when between renewFrom and renewTo percent of its time are over.
// The exact moment is random, so that connections that were opened together are not replaced
// together.
const (
	renewFrom = 75
	renewTo   = 85
)

// renewal is the state of replacing a session's upstream connection; the session's mu guards
// it.
type renewal struct {
	timer   *time.Timer
	running sync.WaitGroup // counts the timer's function from the time when the timer is set
	// unwritten counts the requests in the queue that are still to be written upstream.
	unwritten int
	// withoutAcks is set once the client has sent a request that gets no answer (acks=0).
	withoutAcks bool
	// quiet is closed once everything that was written is answered, or the connection has
	// broken. It is nil while nobody waits for it.
	quiet  chan struct{}
	broken net.Conn // the last upstream connection that broke
	// replaced is closed once another connection takes the place of the one that broke.
	replaced chan struct{}
}

// adopt lets the session use up as its upstream connection from now on. ends is when its
// authentication ends, zero for never; up.mu and mu are held.
func (s *session) adopt(up net.Conn, ends time.Time) {
	s.up.conn = up
	s.up.wasReset.Store(false)
	if s.renewal.replaced != nil {
		close(s.renewal.replaced)
		s.renewal.replaced = nil
	}
	peer.LimitUnsent(up) // a backlog waits at the client, as it does without Oncegate
	s.cancelRenewal()
	if ends.IsZero() || s.ctx.Err() != nil {
		return
	}
	lasts := time.Until(ends)
	wait := lasts*renewFrom/100 + s.proxy.cfg.Jitter(max(1, lasts*(renewTo-renewFrom)/100))
	s.renewal.running.Add(1)
	s.renewal.timer = time.AfterFunc(wait, func() {
		defer s.renewal.running.Done()
		s.renew(up, ends)
	})
}

// cancelRenewal stops the timer; mu is held.
func (s *session) cancelRenewal() {
	if t := s.renewal.timer; t != nil && t.Stop() {
		s.renewal.running.Done()
	}
	s.renewal.timer = nil
}

// awaitRenewal waits until no renewal is running, and prevents further ones. The session's ctx
// must have ended.
func (s *session) awaitRenewal() {
	s.mu.Lock()
	s.cancelRenewal()
	s.mu.Unlock()
	s.renewal.running.Wait()
}

// renew replaces old. If no other connection can be opened in time, old stays. When the broker
// closes it, it is repaired like any broken connection.
func (s *session) renew(old net.Conn, ends time.Time) {
	var up net.Conn
	var until time.Time
	for attempt := 0; ; attempt++ {
		var err error
		if up, until, err = s.endpoint.dial(s.ctx); err == nil {
			break
		}
		if s.ctx.Err() != nil || s.upstream() != old {
			return
		}
		if attempt == 0 {
			s.log().Warn("the authentication of an upstream connection ends soon, but opening a new connection failed; trying again", zap.Time("ends", ends), zap.Error(err))
		}
		if !s.pause(attempt+1, ends) {
			return
		}
	}
	if !s.replace(old, up, until) {
		up.Close()
	}
}

// replace switches to up once old has nothing in flight. It returns false if up leads to
// another cluster, if the session has ended, or if old has broken, which is repaired
// elsewhere.
func (s *session) replace(old, up net.Conn, until time.Time) bool {
	s.up.mu.Lock() // so that nothing is sent meanwhile
	defer s.up.mu.Unlock()
	s.mu.Lock()
	if s.up.conn == old && s.renewal.broken != old && s.awaitsWritten() {
		s.awaitQuiet()
	}
	defer s.mu.Unlock()
	if s.up.conn != old || s.ctx.Err() != nil || s.awaitsWritten() || !s.sameCluster() {
		return false
	}
	if s.renewal.withoutAcks {
		if s.awaitHandled(old); s.ctx.Err() != nil {
			return false
		}
	}
	s.adopt(up, until)
	s.log().Debug("replaced the upstream connection before its authentication ends", zap.Time("next_ends", until))
	old.Close() // so that the answer goroutine continues with the new one
	return true
}

// awaitQuiet waits for noteQuiet or lockBroken; mu is held, and released meanwhile.
func (s *session) awaitQuiet() {
	quiet := make(chan struct{})
	s.renewal.quiet = quiet
	s.mu.Unlock()
	select {
	case <-quiet:
	case <-s.ctx.Done():
	}
	s.mu.Lock()
	s.renewal.quiet = nil
}

// awaitHandled waits until the broker has handled the requests on old that get no answer. Otherwise
// later ones could overtake them. A broker closes a connection once it has read it to its end;
// mu is held, and released meanwhile.
func (s *session) awaitHandled(old net.Conn) {
	if _, ok := old.(halfCloser); !ok {
		return
	}
	s.mu.Unlock()
	// A read deadline would not do: frame.Reader clears it between two frames.
	giveUp := time.AfterFunc(s.proxy.cfg.GiveUp, func() { old.Close() })
	defer giveUp.Stop()
	endRequests(old)
	s.mu.Lock()
	for s.renewal.broken != old && s.ctx.Err() == nil {
		s.awaitQuiet()
	}
}

// awaitsWritten reports whether a request that was written upstream has no answer yet; mu is
// held.
func (s *session) awaitsWritten() bool {
	for range s.written() {
		return true
	}
	return false
}

// noteQuiet wakes a renewal that waits until everything is answered; mu is held.
func (s *session) noteQuiet() {
	if s.renewal.quiet != nil && !s.awaitsWritten() {
		close(s.renewal.quiet)
		s.renewal.quiet = nil
	}
}

// lockBroken takes up.mu for the repair of a connection that has ended. It returns false, without the
// lock, if up has been replaced. Whoever holds the lock then may wait for answers over the new one.
func (s *session) lockBroken(up net.Conn) bool {
	s.mu.Lock()
	s.renewal.broken = up
	if s.up.conn != up {
		s.mu.Unlock()
		return false
	}
	if s.renewal.quiet != nil { // no answers will come any more
		close(s.renewal.quiet)
		s.renewal.quiet = nil
	}
	replaced := make(chan struct{})
	s.renewal.replaced = replaced
	s.mu.Unlock()
	select {
	case s.up.mu <- struct{}{}:
	case <-replaced:
		return false
	}
	if s.upstream() != up {
		s.up.mu.Unlock()
		return false
	}
	return true
}
