package proxy

import (
	"net"
	"testing"
	"time"

	"go.uber.org/zap"

	"github.com/oncegate/oncegate/internal/peer"
	"github.com/oncegate/oncegate/proxy/internal/produce/step"
	"github.com/oncegate/oncegate/proxy/internal/relay"
)

// session is a session as these tests see it.
type session = relay.Probe

// probes returns the sessions, oldest first.
func (r *rig) probes() (all []*session) {
	for _, s := range r.allSessions() {
		all = append(all, relay.NewProbe(s))
	}
	return all
}

// sum calls of for all sessions, with their locks held, and adds up the results.
func (r *rig) sum(of func(*session) int) (n int) {
	for _, s := range r.probes() {
		s.Client().Conn.Lock()
		n += of(s)
		s.Client().Conn.Unlock()
	}
	return n
}

func countsOf(s *session) relay.Counts {
	s.Client().Conn.Lock()
	defer s.Client().Conn.Unlock()
	return s.Counts()
}

// unanswered returns how many requests were written upstream and have no answer.
func (r *rig) unanswered() int {
	return r.sum(func(s *session) int { return s.Counts().Queued - s.Counts().Unwritten })
}

// sessionOf returns a client's session.
func (r *rig) sessionOf(t *testing.T, c *testClient) (found *session) {
	t.Helper()
	eventually(t, "the client has a session", func() bool {
		for _, s := range r.probes() {
			if s.Socket.RemoteAddr().String() == c.conn.LocalAddr().String() {
				found = s
			}
		}
		return found != nil
	})
	return found
}

// theSession returns the only session, once it has an upstream connection.
func (r *rig) theSession(t *testing.T) *session {
	t.Helper()
	var all []*session
	eventually(t, "there is one session with an upstream connection", func() bool {
		all = r.probes()
		return len(all) == 1 && all[0].Upstream() != nil
	})
	return all[0]
}

// endsInFlight is EndsIn with a request in flight. It waits until the renewal waits for the answer.
func endsInFlight(t *testing.T, s *session, d time.Duration) (up net.Conn) {
	t.Helper()
	up = s.EndsIn(d)
	eventually(t, "the renewal waits for the answer", func() bool { return countsOf(s).RenewalWaits })
	return up
}

// digestOf returns the digest of a client on this machine.
func digestOf(user, id string) string {
	c := step.Client{Common: &step.Common{Log: zap.NewNop()}, User: user, Host: peer.Loopback}
	c.SetName(id)
	return c.Digest()
}
