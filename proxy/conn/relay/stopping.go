package relay

import (
	"time"

	"github.com/oncegate/oncegate/internal/kafka/wire"
	"github.com/oncegate/oncegate/internal/socket/peer"
)

// A session stops reading at a shutdown, or if it is idle. It still handles the requests that had arrived
// by then. Later requests get no response, so the client sends them again. But a client that uses acks=0, or
// has closed its connection, never retries. So all its requests are read.
//
// A shutdown has a deadline. A request that is in flight then may be stored, and its client would send
// it again through another Oncegate. So a backlog is forwarded only while there is time for the responses.
// The remaining requests get no response, and are not stored.

const (
	// maxBacklog limits how many bytes are read from a client that never retries. By default, its kernel
	// holds at most half as much.
	maxBacklog = 8 << 20
	// tlsBuffer is more than TLS reads ahead, in bytes.
	tlsBuffer = 64 << 10
)

// stopping is the state of the request goroutine after its reader was stopped.
type stopping struct {
	noticed    bool // afterStop has been called
	arrived    int  // bytes that were unread then
	halfClosed bool // tellToStop has half-closed the connection
}

// drain is a shutdown that has a deadline. Its times are those of Clock.Now.
type drain struct {
	began, deadline int64
	responseCount   int64 // the session's responseCount when it began
}

// hasTimeFor reports whether a response that takes so long will come in time. The broker may become slower. So half
// of the total time stays in reserve, and twice the expected wait.
func (d *drain) hasTimeFor(wait, now int64) bool {
	left := d.deadline - now
	return now-d.began < left && 2*wait < left
}

// Stop stops the reader for a shutdown. The session ends at deadline, unless that is zero. From now on, the kernel
// may buffer a backlog for a slow broker, since messages with acks=0 that Oncegate still holds at exit are lost.
func (s *Session) Stop(deadline time.Time) {
	if !deadline.IsZero() {
		now := s.cfg.Clock.Now()
		s.mu.Lock()
		s.drain.Store(&drain{began: now, deadline: now + int64(time.Until(deadline)), responseCount: s.responseCount})
		s.mu.Unlock()
	}
	s.reader.in.Stop()
	if up := s.up.current(); up != nil {
		peer.TakeAll(up)
	}
}

// isTooLate reports whether a shutdown has no time for another Produce request that wants a response. The
// caller must then drop the request, and read no more. mu must not be held.
func (s *Session) isTooLate() bool {
	d := s.drain.Load()
	if d == nil {
		return false
	}
	now := s.cfg.Clock.Now()
	spent := now - d.began
	s.mu.Lock()
	usesAcks0 := s.up.renewal.usesAcks0
	// The response will take as long as the earlier ones took, or as long as the oldest request has waited.
	wait := int64(s.pending.size+1) * (spent / max(1, s.responseCount-d.responseCount))
	if s.pending.size > 0 {
		wait = max(wait, now-s.pending.at(0).Since)
	}
	s.mu.Unlock()
	if d.hasTimeFor(wait, now) {
		return false
	}
	if usesAcks0 || s.client.Disconnected.Load() || s.hasClosed() {
		return false
	}
	s.client.Log().Info("DRAIN_TIMEOUT leaves no time for the rest of a client's backlog; it is not stored, and the client has to send it again")
	return true
}

// afterStop implements frame.Reader.AfterStop: it decides whether a stopped reader reads on.
func (r *requestReader) afterStop(read int, midFrame bool) (more, wait bool) {
	if !r.stop.noticed {
		r.stop.noticed, r.stop.arrived = true, peer.Unread(r.s.socket)
		if _, ok := r.s.socket.(peer.Handshaker); ok {
			r.stop.arrived += tlsBuffer
		}
	}
	r.s.mu.Lock()
	usesAcks0 := r.s.up.renewal.usesAcks0
	r.s.mu.Unlock()
	switch {
	case r.s.client.Ctx.Err() != nil || read >= maxBacklog:
		return false, false
	case r.s.client.Disconnected.Load() && !r.stop.halfClosed || r.s.hasClosed():
		return true, true
	case usesAcks0:
		r.tellToStop()
		return true, midFrame
	}
	return read < r.stop.arrived, false
}

// hasClosed reports whether a client on this machine has closed its connection.
func (s *Session) hasClosed() bool {
	end, _ := s.cfg.Neighbour(s.socket)
	return end.Closed
}

// tellToStop half-closes the connection of a client with acks=0. Most clients then close their side, and
// keep their next batches for another connection. It does nothing while the client waits for a response
// that it can't simply ask for again.
func (r *requestReader) tellToStop() {
	half, ok := r.s.socket.(peer.HalfCloser)
	if !ok || r.stop.halfClosed || r.s.out.produced.Load() {
		return
	}
	r.s.mu.Lock()
	for i := range r.s.pending.size {
		p := r.s.pending.at(i)
		ok = ok && (p.isInternal() || p.Acks0 || wire.IsAskedAgain(p.key))
	}
	r.s.mu.Unlock()
	if ok {
		r.stop.halfClosed = true
		r.s.out.flush()
		r.s.out.recordDisconnect(allBytes)
		half.CloseWrite()
	}
}
