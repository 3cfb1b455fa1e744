package relay

import (
	"time"

	"github.com/oncegate/oncegate/internal/peer"
)

// A session stops reading at a shutdown, or if it is idle. It still handles what had arrived by then.
// What a client sends later gets no answer, so the client sends it again. But a client that wants
// no answer, or has closed its connection, sends nothing again: its requests are read to their end.
//
// A shutdown has a deadline. A request that is in flight then may be stored, and its client would send
// it again through another Oncegate. So a backlog is forwarded only while there is time for the answers.
// The client gets no answer for the rest, and none of that is stored.

const (
	// maxBacklog limits what is read of such a client, in bytes. By default, its kernel holds at most
	// half as much.
	maxBacklog = 8 << 20
	// tlsBuffer is more than TLS reads ahead, in bytes.
	tlsBuffer = 64 << 10
)

// stopping is what the request goroutine knows since its reader was stopped.
type stopping struct {
	whenCaughtUp bool // the reader is yet to be stopped
	noticed      bool
	arrived      int  // bytes that were unread then
	told         bool // the client was told to send no more
}

// drain is a shutdown that has a deadline. Its times are those of Clock.Now.
type drain struct {
	began, deadline int64
	heard           int64 // the session's heard when it began
}

// Stop stops the reader for a shutdown, which ends the session at the deadline, unless that is zero. The
// kernel may now take a backlog for a slow broker: with acks=0, what Oncegate still holds at its end is lost.
func (s *Session) Stop(deadline time.Time) {
	if !deadline.IsZero() {
		now := s.cfg.Clock.Now()
		s.mu.Lock()
		s.drain.Store(&drain{began: now, deadline: now + int64(time.Until(deadline)), heard: s.heard})
		s.mu.Unlock()
	}
	s.reader.in.Stop()
	if up := s.up.current(); up != nil {
		peer.TakeAll(up)
	}
}

// isTooLate reports whether a shutdown has no time for another Produce request that wants an answer. The
// caller must then drop the request, and read no more. mu must not be held.
func (s *Session) isTooLate() bool {
	d := s.drain.Load()
	if d == nil {
		return false
	}
	now := s.cfg.Clock.Now()
	spent, left := now-d.began, d.deadline-now
	s.mu.Lock()
	withoutAcks := s.up.renewal.withoutAcks
	// The answer takes as long as those before it have taken, or as the oldest request has waited.
	wait := int64(s.pending.size+1) * (spent / max(1, s.heard-d.heard))
	if s.pending.size > 0 {
		wait = max(wait, now-s.pending.at(0).Since)
	}
	s.mu.Unlock()
	// The broker may become slower. So half of all the time is kept back, and twice the wait.
	if spent < left && 2*wait < left {
		return false
	}
	if withoutAcks || s.client.Gone.Load() || s.hasClosed() {
		return false
	}
	s.client.Log().Info("DRAIN_TIMEOUT leaves no time for the rest of a client's backlog; it is not stored, and the client has to send it again")
	return true
}

// afterStop is the frame.Reader's AfterStop.
func (r *requests) afterStop(read int, midFrame bool) (more, wait bool) {
	if !r.stop.noticed {
		r.stop.noticed, r.stop.arrived = true, peer.Unread(r.s.socket)
		if _, ok := r.s.socket.(peer.Handshaker); ok {
			r.stop.arrived += tlsBuffer
		}
	}
	r.s.mu.Lock()
	withoutAcks := r.s.up.renewal.withoutAcks
	r.s.mu.Unlock()
	switch {
	case r.s.client.Ctx.Err() != nil || read >= maxBacklog:
		return false, false
	case r.s.client.Gone.Load() && !r.stop.told || r.s.hasClosed():
		return true, true
	case withoutAcks:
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

// tellToStop closes Oncegate's half of a connection whose client wants no answers. Most clients then
// close theirs, and keep their next batches for another connection. It waits while answers are due.
func (r *requests) tellToStop() {
	half, ok := r.s.socket.(peer.HalfCloser)
	if !ok || r.stop.told || r.s.out.produced.Load() {
		return
	}
	r.s.mu.Lock()
	for i := range r.s.pending.size {
		ok = ok && r.s.pending.at(i).silent()
	}
	r.s.mu.Unlock()
	if ok {
		r.stop.told = true
		r.s.out.flush()
		r.s.out.clientEnds(anything)
		half.CloseWrite()
	}
}
