package relay

import (
	"iter"
	"net"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"github.com/oncegate/oncegate/internal/frame"
	"github.com/oncegate/oncegate/internal/peer"
	"github.com/oncegate/oncegate/proxy/internal/produce/step"
)

// uplink is a session's connection to its broker.
type uplink struct {
	s        *Session
	mu       chanMutex // serialises writing, connecting and sending again
	conn     net.Conn  // nil before the first request; changed under mu and the session's mu
	done     chan struct{}
	writing  [][]byte // segments that are being written; swapped with unsent
	writer   frame.Writer
	wasReset atomic.Bool // a write has found conn reset; the kernel tells that only once
	gaveUp   atomic.Bool // the broker has been silent for too long; see watchdog.go

	// Guarded by the session's mu.
	unsent      [][]byte // requests that are buffered but not written yet
	lastIsAcks0 bool     // the last forwarded request gets no response (acks=0)
	// writesForAcks0 is set while Oncegate checks and writes the batches of a client with acks=0. It then
	// waits and retries, which that client would not do. It stays set while more requests wait.
	writesForAcks0 bool
	renewal        renewal
}

// chanMutex may be held while waiting for the network or a timer. It is a channel, so that the clock
// of testing/synctest goes on while a goroutine waits for it.
type chanMutex chan struct{}

func (m chanMutex) Lock()   { m <- struct{}{} }
func (m chanMutex) Unlock() { <-m }

// noteForwarded records that p will be written upstream after the earlier requests; the session's mu is held.
func (u *uplink) noteForwarded(p *pending) {
	u.renewal.unwritten++
	p.afterAcks0, u.lastIsAcks0 = u.lastIsAcks0, false
}

// flush writes the buffered requests. It does not report a failed write. The response
// goroutine notices that the connection has ended, and only it decides whether the requests
// are sent again.
func (u *uplink) flush() {
	u.s.mu.Lock()
	nothing := len(u.unsent) == 0
	u.s.mu.Unlock()
	if nothing {
		return
	}
	u.mu.Lock()
	defer u.mu.Unlock()
	if err := u.connectOnce(); err != nil {
		return
	}
	u.s.mu.Lock()
	u.s.watch.Forward(u.s.cfg.Clock)
	segments := u.unsent
	u.unsent, u.writing = u.writing[:0], segments
	u.renewal.unwritten = 0
	u.s.mu.Unlock()
	if _, err := u.writer.Write(u.conn, segments); err != nil {
		if peer.IsReset(err) { // later writes fail with another error, and must not clear it
			u.wasReset.Store(true)
		}
		u.conn.Close()
	}
}

// ensureConnected makes sure that there is an upstream connection before a batch is decided on.
// Only then does Oncegate know which cluster the connection leads to, and whether the broker's
// log may have changed.
func (u *uplink) ensureConnected() error {
	if u.current() != nil {
		return nil
	}
	u.mu.Lock()
	defer u.mu.Unlock()
	return u.connectOnce()
}

// connectOnce opens the first upstream connection if there is none. If that fails, it ends the
// session; mu is held.
func (u *uplink) connectOnce() error {
	if u.conn != nil {
		return nil
	}
	err := u.connect()
	if err == nil {
		return nil
	}
	if u.s.client.Ctx.Err() == nil {
		level := zap.WarnLevel
		wasLogged := u.s.client.Endpoint.Unreachable.Swap(true)
		if wasLogged {
			level = zap.DebugLevel // clients try again all the time
		}
		u.s.client.Log().Log(level, "can't connect to the broker; closed the client's connection", zap.Error(err))
	}
	// The client gets a reset, as from a broker that is down. After a normal close before the first
	// response, some clients would report a wrong configuration.
	peer.Reset(u.s.socket)
	u.s.Kill()
	return err
}

// connect opens the session's first upstream connection; mu is held.
func (u *uplink) connect() error {
	if u.s.client.Ctx.Err() != nil {
		return u.s.client.Ctx.Err()
	}
	var up net.Conn
	var ends time.Time
	var err error
	step.OnOwnStack(func() { up, ends, err = u.s.client.Endpoint.Dial(u.s.client.Ctx) })
	if err != nil {
		return err
	}
	u.s.client.Topics = u.s.cfg.Kafka.Topics()
	u.s.client.Endpoint.Connected()
	u.s.mu.Lock()
	u.adopt(up, ends)
	u.s.mu.Unlock()
	u.done = make(chan struct{})
	responses := &responseReader{s: u.s}
	go responses.read()
	return nil
}

func (u *uplink) current() net.Conn {
	u.s.mu.Lock()
	defer u.s.mu.Unlock()
	return u.conn
}

// written returns the unanswered requests that were written upstream. Requests that came while
// there was no connection are written later; the session's mu is held.
func (u *uplink) written() iter.Seq[*pending] {
	return func(yield func(*pending) bool) {
		left := -u.renewal.unwritten
		for i := range u.s.pending.size {
			if u.s.pending.at(i).handling != handleLocal {
				left++
			}
		}
		for i := 0; left > 0; i++ {
			if p := u.s.pending.at(i); p.handling != handleLocal {
				left--
				if !yield(p) {
					return
				}
			}
		}
	}
}
