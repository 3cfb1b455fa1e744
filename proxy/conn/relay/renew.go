package relay

import (
	"net"
	"sync"
	"time"

	"go.uber.org/zap"

	"github.com/oncegate/oncegate/internal/report/notice"
	"github.com/oncegate/oncegate/internal/socket/peer"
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
	// usesAcks0 is set once the client has sent a request that gets no response (acks=0).
	usesAcks0 bool
	// quiet is closed once everything that was written is answered, or the connection has
	// broken. It is nil while nobody waits for it.
	quiet  chan struct{}
	broken net.Conn // the last upstream connection that broke
	// replaced is closed once another connection takes the place of the one that broke.
	replaced chan struct{}
}

// adopt sets the session's upstream connection to up. ends is when its authentication expires, or zero if it
// never does; mu and the session's mu are held.
func (u *uplink) adopt(up net.Conn, ends time.Time) {
	u.conn = up
	u.wasReset.Store(false)
	if u.renewal.replaced != nil {
		close(u.renewal.replaced)
		u.renewal.replaced = nil
	}
	peer.LimitUnsent(up) // a backlog waits at the client, as it does without Oncegate
	u.cancelRenewal()
	if ends.IsZero() || u.s.client.Ctx.Err() != nil {
		return
	}
	lasts := time.Until(ends)
	wait := lasts*renewFrom/100 + u.s.cfg.Jitter(max(1, lasts*(renewTo-renewFrom)/100))
	u.renewal.running.Add(1)
	u.renewal.timer = time.AfterFunc(wait, func() {
		defer u.renewal.running.Done()
		u.renew(up, ends)
	})
}

// cancelRenewal stops the timer; the session's mu is held.
func (u *uplink) cancelRenewal() {
	if u.renewal.timer == nil {
		return
	}
	stopped := u.renewal.timer.Stop()
	if stopped {
		u.renewal.running.Done()
	}
	u.renewal.timer = nil
}

// awaitRenewal waits until no renewal is running, and prevents further ones. The session's ctx
// must have ended.
func (u *uplink) awaitRenewal() {
	u.s.mu.Lock()
	u.cancelRenewal()
	u.s.mu.Unlock()
	u.renewal.running.Wait()
}

// renew replaces old. If no other connection can be opened in time, old stays. When the broker
// closes it, it is repaired like any broken connection.
func (u *uplink) renew(old net.Conn, ends time.Time) {
	var up net.Conn
	var until time.Time
	for attempt := 0; ; attempt++ {
		var err error
		up, until, err = u.s.client.Endpoint.Dial(u.s.client.Ctx)
		if err == nil {
			break
		}
		if u.s.client.Ctx.Err() != nil || u.current() != old {
			return
		}
		if attempt == 0 {
			notice.LoginEndsSoon.Log(u.s.client.Log(), zap.Time("ends", ends), zap.Error(err))
		}
		inTime := u.pause(attempt+1, ends)
		if !inTime {
			return
		}
	}
	replaced := u.replace(old, up, until)
	if !replaced {
		up.Close()
	}
}

// replace switches to up once old has nothing in flight. It returns false if up leads to
// another cluster, if the session has ended, or if old has broken, which is repaired
// elsewhere.
func (u *uplink) replace(old, up net.Conn, until time.Time) bool {
	u.mu.Lock() // so that nothing is sent meanwhile
	defer u.mu.Unlock()
	u.s.mu.Lock()
	if u.conn == old && u.renewal.broken != old && u.hasInFlight() {
		u.awaitQuiet()
	}
	defer u.s.mu.Unlock()
	if u.conn != old || u.s.client.Ctx.Err() != nil || u.hasInFlight() || !u.s.client.SameCluster() {
		return false
	}
	if u.renewal.usesAcks0 {
		u.awaitHandled(old)
		if u.s.client.Ctx.Err() != nil {
			return false
		}
	}
	u.adopt(up, until)
	u.s.client.Log().Debug("replaced the upstream connection before its authentication ends", zap.Time("next_ends", until))
	old.Close() // so that the response goroutine continues with the new one
	return true
}

// awaitQuiet waits for noteQuiet or lockBroken; the session's mu is held, and released meanwhile.
func (u *uplink) awaitQuiet() {
	quiet := make(chan struct{})
	u.renewal.quiet = quiet
	u.s.mu.Unlock()
	select {
	case <-quiet:
	case <-u.s.client.Ctx.Done():
	}
	u.s.mu.Lock()
	u.renewal.quiet = nil
}

// awaitHandled waits until the broker has handled the requests with acks=0 on old. Otherwise later
// requests could overtake them. It half-closes old, and the broker closes it after it has read everything.
// The session's mu is held, and released meanwhile.
func (u *uplink) awaitHandled(old net.Conn) {
	if _, ok := old.(peer.HalfCloser); !ok {
		return
	}
	u.s.mu.Unlock()
	// A read deadline would not do: frame.Reader clears it between two frames.
	giveUp := time.AfterFunc(u.s.cfg.GiveUp, func() { old.Close() })
	defer giveUp.Stop()
	peer.EndRequests(old)
	u.s.mu.Lock()
	for u.renewal.broken != old && u.s.client.Ctx.Err() == nil {
		u.awaitQuiet()
	}
}

// hasInFlight reports whether a request that was written upstream has no response yet; the session's mu is
// held.
func (u *uplink) hasInFlight() bool { return u.requests.size > u.renewal.unwritten }

// noteQuiet wakes a renewal that waits until everything is answered; the session's mu is held.
func (u *uplink) noteQuiet() {
	if u.renewal.quiet != nil && !u.hasInFlight() {
		close(u.renewal.quiet)
		u.renewal.quiet = nil
	}
}

// lockBroken takes mu for the repair of a connection that has ended. It returns false, without the lock,
// if up has been replaced: the holder of the lock may then be waiting for responses on the new connection.
func (u *uplink) lockBroken(up net.Conn) bool {
	u.s.mu.Lock()
	u.renewal.broken = up
	if u.conn != up {
		u.s.mu.Unlock()
		return false
	}
	if u.renewal.quiet != nil { // no responses will come any more
		close(u.renewal.quiet)
		u.renewal.quiet = nil
	}
	replaced := make(chan struct{})
	u.renewal.replaced = replaced
	u.s.mu.Unlock()
	select {
	case u.mu <- struct{}{}:
	case <-replaced:
		return false
	}
	if u.current() != up {
		u.mu.Unlock()
		return false
	}
	return true
}
