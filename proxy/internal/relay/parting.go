package relay

import (
	"errors"
	"io"
	"os"
	"time"

	"github.com/oncegate/oncegate/internal/peer"
	"github.com/oncegate/oncegate/internal/wire"
)

// How a session ends. A connection that is closed is reset if requests are unread, or if more
// arrive. Many clients then drop the answers that they have not read yet, and send those batches
// again. So Oncegate closes only its own half until the client has read its answers.

// PartingFor is how long a client gets to read its last answers.
const PartingFor = time.Second

// part ends a session whose upstream side has ended, for the given reason.
func (s *Session) part(cause error) {
	s.parting.Store(true)
	s.cancel()
	s.out.clientEnds(anything) // first, since closing may write; see peer.Cut
	half, canHalf := s.socket.(peer.HalfCloser)
	unread := s.out.produced.Load() && s.out.mayHaveUnread()
	s.mu.Lock()
	withoutAcks := s.up.renewal.withoutAcks
	s.mu.Unlock()
	switch {
	case !unread && (peer.IsReset(cause) || s.up.wasReset.Load()):
		// Clients tell a reset from an end. After a reset at ApiVersions, some try an older version.
		peer.Reset(s.socket)
	case !unread && withoutAcks:
		// Such a client may never read. Its next write must fail, or that batch would be lost.
		peer.Reset(s.socket)
	case !canHalf || half.CloseWrite() != nil:
		s.socket.Close()
	}
	if up := s.up.current(); up != nil {
		up.Close()
	}
	s.reader.in.Stop() // the request goroutine does the rest
}

// mayHaveUnread reports whether the client may still have to read answers that were written.
func (o *outbox) mayHaveUnread() bool {
	written := o.written.Load()
	if written == 0 {
		return false
	}
	onItsWay := peer.Received(o.s.socket, written) < written
	if end, ok := o.s.cfg.Neighbour(o.s.socket); ok {
		return !end.Closed && end.Unread > 0
	}
	return onItsWay || o.s.cfg.Clock.Now()-o.wroteAt.Load() < int64(PartingFor/4)
}

// linger throws away what the client still sends, until it has read its answers. A shutdown waits
// only for producers: no listener is open meanwhile.
func (s *Session) linger() {
	if _, ok := s.socket.(peer.HalfCloser); !ok || !s.out.produced.Load() && s.cfg.Draining.Load() {
		return
	}
	for until := time.Now().Add(PartingFor); s.out.mayHaveUnread() && time.Now().Before(until); {
		s.socket.SetReadDeadline(time.Now().Add(5 * time.Millisecond))
		if _, err := io.Copy(io.Discard, s.socket); !errors.Is(err, os.ErrDeadlineExceeded) {
			return
		}
	}
}

// isFinished reports whether the client sends no more requests, and no answer is left that is worth
// waiting for; mu is held. Answers to batches always are, since they tell what is stored.
func (s *Session) isFinished() bool {
	if !s.inputDone {
		return false
	}
	for i := range s.pending.size {
		if p := s.pending.at(i); !wire.WaitsForOthers(p.key) && (i == 0 || !wire.IsAskedAgain(p.key)) {
			return false
		}
	}
	return true
}

// finish ends the upstream side of a session that isFinished.
func (s *Session) finish() {
	s.cancel() // first, so that the connection is not renewed any more
	if !s.out.produced.Load() && !s.client.Gone.Load() {
		// A consumer that is busy doesn't read. A large answer would be cut off in any case.
		until := time.Now()
		if !s.out.streaming.Load() {
			until = until.Add(PartingFor)
		}
		s.socket.SetWriteDeadline(until)
	}
	s.mu.Lock()
	up, unheard := s.up.conn, s.up.renewal.withoutAcks && s.pending.size == 0
	s.mu.Unlock()
	if up != nil && (!unheard || !peer.EndRequests(up)) {
		up.Close()
	}
}
