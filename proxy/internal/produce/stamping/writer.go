package stamping

import (
	"errors"
	"time"

	"github.com/oncegate/oncegate/dedup/stamp"
	"github.com/oncegate/oncegate/proxy/internal/produce/step"
	"github.com/oncegate/oncegate/proxy/internal/topics"
	"github.com/oncegate/oncegate/proxy/internal/writers"
)

// A client may have several connections, and its retry comes over another one than the original.

// ErrOvertaken ends a connection whose client has sent its requests again over a newer one.
var ErrOvertaken = errors.New("the client has come back on another connection")

// Join records that the connection belongs to the client as it is named now.
func (s *Step) Join() { s.writer = s.cfg.Writers.Joins(s.client.Digest()) }

// Leave records that the connection no longer belongs to the client that it belonged to.
func (s *Step) Leave() {
	if s.writer != nil {
		s.cfg.Writers.Leaves(s.writer)
		s.writer = nil
	}
}

// noteOpened is told of each copy that the connection leaves open; the connection is locked.
func (s *Step) noteOpened(c *stamp.Copy) {
	if !s.client.Ended.Load() {
		return
	}
	if s.openedByDisconnect == nil {
		s.openedByDisconnect = make(map[*stamp.Copy]bool)
	}
	s.openedByDisconnect[c] = true
}

// isOpenedByDisconnect reports whether a copy is open because this connection has ended. Nothing that was sent before
// that end is its retry.
func (s *Step) isOpenedByDisconnect(c *stamp.Copy) bool {
	s.conn.Lock()
	defer s.conn.Unlock()
	return s.openedByDisconnect[c]
}

// isNewest reports whether the request is the last that the client has sent for its
// partitions. It isn't if the client has closed this connection and has written to one of the
// partitions over a newer one. The newer connection has brought its retry already.
func (s *Step) isNewest(p *step.Request) bool {
	before := s.writer.Joined()
	newest, alone := s.registerWrite(p)
	if !alone {
		// The client may have closed another connection, and now send again what it sent there.
		// One look is enough for requests that were read together, unless other connections matter now.
		if now := (disconnectCheck{s.conn.Reads(), s.writer.Joined()}); now != s.lastCheck {
			s.lastCheck = now
			s.checkOtherConns(p, now.joined != before)
			s.cfg.Ends.Look()
		}
		s.cancelRecoveryElsewhere(p)
	}
	return newest || !s.client.Gone.Load()
}

// disconnectCheck is the moment in which a session looked for connections that have ended.
type disconnectCheck struct{ reads, joined uint64 }

// checkInterval is how often the same connections are looked at.
const checkInterval = 50 * time.Millisecond

// checkOtherConns looks for the end of the client's connections that write to p's partitions, this one
// included. joins is set if this connection has just begun to write to one of them.
func (s *Step) checkOtherConns(p *step.Request, joins bool) {
	now := s.cfg.Clock.Now()
	for i := range p.Stamps {
		at := p.Stamps[i].Place
		for _, link := range s.writer.Beside(topics.Partition{Topic: at.Topic, Index: at.Partition}, joins, now, int64(checkInterval)) {
			if other := s.cfg.Clients.Find(link); other != nil {
				other.Conn.LookForEnd(now, joins)
			}
		}
	}
}

// cancelRecoveryElsewhere looks for the client's batches that still wait at earlier leaders of p's partitions.
// After a kill, they must not be sent to the new leader: p may hold newer values.
func (s *Step) cancelRecoveryElsewhere(p *step.Request) {
	if s.cfg.Journal == nil {
		return
	}
	for i := range p.Stamps {
		at := p.Stamps[i].Place
		for _, link := range s.writer.Moves(topics.Partition{Topic: at.Topic, Index: at.Partition}, s.client.Endpoint) {
			if other := s.cfg.Clients.Find(link); other != nil && other.Endpoint != s.client.Endpoint {
				leaveToClient(other.Conn, at)
			}
		}
	}
}

// leaveToClient notes that only the client may send its unanswered batches for a place again.
func leaveToClient(conn step.Conn, at stamp.Place) {
	conn.Lock()
	defer conn.Unlock()
	for i := 0; conn.Queued(i) != nil; i++ {
		stamps := conn.Queued(i).Stamps
		for j := range stamps {
			if stamps[j].Place == at {
				stamps[j].LeaveToClient()
			}
		}
	}
}

// registerWrite records that the client writes to p's partitions over this connection. newest is
// false if the client has written to one of them over a newer connection. alone is false if it
// has written to one over another connection that may still be open.
func (s *Step) registerWrite(p *step.Request) (newest, alone bool) {
	newest, alone = true, true
	for i := range p.Stamps {
		at := &p.Stamps[i].Place
		now := soleWriter{s.writer, topics.Partition{Topic: at.Topic, Index: at.Partition}, s.writer.Joined()}
		if at.Client == "" || now == s.soleWriter {
			continue
		}
		n, a := s.writer.Begins(s.client.Link, now.to, s.cfg.Clients.Has)
		if n && a {
			s.soleWriter = now
		}
		newest, alone = newest && n, alone && a
	}
	return newest, alone
}

// soleWriter is a partition that a client writes to over one connection only. That stays true until
// writer.Joined changes. It saves a lock that all connections of the client share.
type soleWriter struct {
	writer *writers.Writer
	to     topics.Partition
	joined uint64 // read before writer.Begins, so that no join is missed
}
