package proxy

import "github.com/oncegate/oncegate/internal/peer"

// A session stops reading at a shutdown, or if it is idle. It still handles what had arrived by then.
// What a client sends later gets no answer, so the client sends it again. But a client that wants
// no answer, or has closed its connection, sends nothing again: its requests are read to their end.

const (
	// mostBacklog limits what is read of such a client, in bytes. By default, its kernel holds at most
	// half as much.
	mostBacklog = 8 << 20
	// tlsBuffer is more than TLS reads ahead, in bytes.
	tlsBuffer = 64 << 10
)

// stopping is what the request goroutine knows since its reader was stopped.
type stopping struct {
	noticed bool
	arrived int  // bytes that were unread then
	told    bool // the client was told to send no more
}

// stopForShutdown stops the reader. The kernel may now take a backlog for a slow broker: with acks=0,
// what Oncegate still holds at its end is lost.
func (s *session) stopForShutdown() {
	s.reader.in.Stop()
	if up := s.upstream(); up != nil {
		peer.TakeAll(up)
	}
}

// afterStop is the frame.Reader's AfterStop.
func (s *requests) afterStop(read int, midFrame bool) (more, wait bool) {
	if !s.stop.noticed {
		s.stop.noticed, s.stop.arrived = true, peer.Unread(s.client)
		if _, ok := s.client.(handshaker); ok {
			s.stop.arrived += tlsBuffer
		}
	}
	s.mu.Lock()
	withoutAcks := s.renewal.withoutAcks
	s.mu.Unlock()
	switch {
	case s.ctx.Err() != nil || read >= mostBacklog:
		return false, false
	case s.out.gone.Load() && !s.stop.told || s.hasClosed():
		return true, true
	case withoutAcks:
		s.tellToStop()
		return true, midFrame
	}
	return read < s.stop.arrived, false
}

// hasClosed reports whether a client on this machine has closed its connection.
func (s *session) hasClosed() bool {
	end, _ := s.proxy.cfg.neighbour(s.client)
	return end.Closed
}

// tellToStop closes Oncegate's half of a connection whose client wants no answers. Most clients then
// close theirs, and keep their next batches for another connection. It waits while answers are due.
func (s *requests) tellToStop() {
	half, ok := s.client.(halfCloser)
	if !ok || s.stop.told || s.out.produced.Load() {
		return
	}
	s.mu.Lock()
	for i := range s.pending.size {
		ok = ok && s.pending.at(i).silent()
	}
	s.mu.Unlock()
	if ok {
		s.stop.told = true
		s.flushClient()
		s.clientEnds(anything)
		half.CloseWrite()
	}
}
