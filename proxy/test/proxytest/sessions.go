package proxytest

import (
	"net"
	"sync"
	"sync/atomic"
	"testing"

	"go.uber.org/zap"

	"github.com/oncegate/oncegate/internal/socket/peer"
	"github.com/oncegate/oncegate/proxy/conn/relay"
	"github.com/oncegate/oncegate/proxy/step"
)

// Session opens a session up. Tests wait for its states and hold its locks, to force an order of events.
type Session struct {
	*relay.Session
	Socket              net.Conn
	UplinkMu, OutboxMu  sync.Locker
	Written, Taken      *atomic.Int64 // see relay's outbox
	GaveUp, HalfClosing *atomic.Bool
	Arrived             *func() int64
}

func openSession(s *relay.Session) *Session {
	return &Session{
		Session:     s,
		Socket:      *field[net.Conn](s, "socket"),
		UplinkMu:    chanMutex(*field[chan struct{}](s, "up", "mu")),
		OutboxMu:    field[sync.Mutex](s, "out", "mu"),
		Written:     field[atomic.Int64](s, "out", "offered"),
		Taken:       field[atomic.Int64](s, "out", "accepted"),
		GaveUp:      field[atomic.Bool](s, "up", "gaveUp"),
		HalfClosing: field[atomic.Bool](s, "halfClosing"),
		Arrived:     field[func() int64](s, "out", "arrived"),
	}
}

// chanMutex is the kind of lock that an uplink has.
type chanMutex chan struct{}

func (m chanMutex) Lock()   { m <- struct{}{} }
func (m chanMutex) Unlock() { <-m }

// Unwatch stops watching for the end of the client's connection.
func (s *Session) Unwatch() { (*field[func()](s.Session, "unwatch"))() }

// Upstream returns the upstream connection, nil if there is none yet.
func (s *Session) Upstream() net.Conn {
	s.Client().Conn.Lock()
	defer s.Client().Conn.Unlock()
	return *field[net.Conn](s.Session, "up", "conn")
}

// Counts is how much a session holds.
type Counts struct {
	Queued, Unwritten int // requests without an answer, and those of them that are not upstream yet
	Unsent            int // segments that are gathered for the broker
}

// Counts returns how much the session holds. The caller must hold the lock of Client().Conn.
func (s *Session) Counts() Counts {
	return Counts{
		Queued:    *field[int](s.Session, "pending", "size"),
		Unwritten: *field[int](s.Session, "up", "renewal", "unwritten"),
		Unsent:    len(*field[[][]byte](s.Session, "up", "unsent")),
	}
}

// Probes returns the sessions, oldest first.
func (r *Rig) Probes() (all []*Session) {
	for _, s := range r.allSessions() {
		all = append(all, openSession(s))
	}
	return all
}

// Sum calls of for all sessions, with their locks held, and adds up the results.
func (r *Rig) Sum(of func(*Session) int) (n int) {
	for _, s := range r.Probes() {
		s.Client().Conn.Lock()
		n += of(s)
		s.Client().Conn.Unlock()
	}
	return n
}

// Unanswered returns how many requests were written upstream and have no answer.
func (r *Rig) Unanswered() int {
	return r.Sum(func(s *Session) int { return s.Counts().Queued - s.Counts().Unwritten })
}

// SessionOf returns a client's session.
func (r *Rig) SessionOf(t *testing.T, c *Client) (found *Session) {
	t.Helper()
	Eventually(t, "the client has a session", func() bool {
		for _, s := range r.Probes() {
			if s.Socket.RemoteAddr().String() == c.Conn.LocalAddr().String() {
				found = s
			}
		}
		return found != nil
	})
	return found
}

// TheSession returns the only session, once it has an upstream connection.
func (r *Rig) TheSession(t *testing.T) *Session {
	t.Helper()
	var all []*Session
	Eventually(t, "there is one session with an upstream connection", func() bool {
		all = r.Probes()
		return len(all) == 1 && all[0].Upstream() != nil
	})
	return all[0]
}

// DigestOf returns the digest of a client on this machine.
func DigestOf(user, id string) string {
	c := step.Client{Common: &step.Common{Log: zap.NewNop()}, User: user, Host: peer.Loopback}
	c.SetName(id)
	return c.Digest()
}

// NeedMemory makes another client wait for all the memory, as soon as a batch is unanswered. Then a
// silent broker is waited for only for GiveUp.
func (r *Rig) NeedMemory(t *testing.T) {
	t.Helper()
	Eventually(t, "a batch is unanswered", func() bool { return r.Sum(unansweredBatches) > 0 })
	var waiting sync.WaitGroup
	waiting.Go(func() {
		if r.Memory.Acquire(t.Context(), r.Memory.Size(), nil, nil) == nil {
			r.Memory.Release(r.Memory.Size(), nil)
		}
	})
	t.Cleanup(waiting.Wait)
}

func unansweredBatches(s *Session) (n int) {
	for i := range s.Counts().Queued {
		n += len(s.Client().Conn.Queued(i).Batches)
	}
	return n
}
