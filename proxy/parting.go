package proxy

import (
	"crypto/tls"
	"errors"
	"io"
	"net"
	"os"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/internal/peer"
)

// How a session ends. A connection that is closed is reset if requests are unread, or if more
// arrive. Many clients then drop the answers that they have not read yet, and send those batches
// again. So Oncegate closes only its own half until the client has read its answers.

// partingFor is how long a client gets to read its last answers.
const partingFor = time.Second

// halfCloser is a connection that can end what it sends, and still receive.
type halfCloser interface{ CloseWrite() error }

// part ends a session whose upstream side has ended, for the given reason.
func (s *session) part(cause error) {
	s.parting.Store(true)
	s.cancel()
	s.clientEnds(anything) // first, since closing may write; see peer.Cut
	half, canHalf := s.client.(halfCloser)
	unread := s.out.produced.Load() && s.mayHaveUnread()
	s.mu.Lock()
	withoutAcks := s.renewal.withoutAcks
	s.mu.Unlock()
	switch {
	case !unread && (isReset(cause) || s.up.wasReset.Load()):
		// Clients tell a reset from an end. After a reset at ApiVersions, some try an older version.
		peer.Reset(s.client)
	case !unread && withoutAcks:
		// Such a client may never read. Its next write must fail, or that batch would be lost.
		peer.Reset(s.client)
	case !canHalf || half.CloseWrite() != nil:
		s.client.Close()
	}
	if up := s.upstream(); up != nil {
		up.Close()
	}
	s.reader.in.Stop() // the request goroutine does the rest
}

func isReset(err error) bool { return errors.Is(err, syscall.ECONNRESET) }

// mayHaveUnread reports whether the client may still have to read answers that were written.
func (s *session) mayHaveUnread() bool {
	written := s.out.written.Load()
	if written == 0 {
		return false
	}
	onItsWay := peer.Received(s.client, written) < written
	if end, ok := s.proxy.cfg.neighbour(s.client); ok {
		return !end.Closed && end.Unread > 0
	}
	return onItsWay || s.proxy.now()-s.out.wroteAt.Load() < int64(partingFor/4)
}

// linger throws away what the client still sends, until it has read its answers. A shutdown waits
// only for producers: no listener is open meanwhile.
func (s *session) linger() {
	if _, ok := s.client.(halfCloser); !ok || !s.out.produced.Load() && s.proxy.isDraining() {
		return
	}
	for until := time.Now().Add(partingFor); s.mayHaveUnread() && time.Now().Before(until); {
		s.client.SetReadDeadline(time.Now().Add(5 * time.Millisecond))
		if _, err := io.Copy(io.Discard, s.client); !errors.Is(err, os.ErrDeadlineExceeded) {
			return
		}
	}
}

// isFinished reports whether the client sends no more requests, and no answer is left that is worth
// waiting for; mu is held. Answers to batches always are, since they tell what is stored.
func (s *session) isFinished() bool {
	if !s.inputDone {
		return false
	}
	for i := range s.pending.size {
		if p := s.pending.at(i); !waitsForOthers(p.key) && (i == 0 || !isAskedAgain(p.key)) {
			return false
		}
	}
	return true
}

// waitsForOthers reports whether a broker answers a request only when other clients have acted. That
// can take minutes, and clients simply ask again if their connection ends.
func waitsForOthers(key int16) bool {
	switch kmsg.Key(key) {
	case kmsg.Fetch, kmsg.ShareFetch, kmsg.JoinGroup, kmsg.SyncGroup:
		return true
	}
	return false
}

// isAskedAgain reports whether a client loses nothing if a request gets no answer.
func isAskedAgain(key int16) bool {
	switch kmsg.Key(key) {
	case kmsg.Heartbeat, kmsg.ConsumerGroupHeartbeat, kmsg.ShareGroupHeartbeat, kmsg.OffsetFetch:
		return true
	}
	return repeatable(key)
}

// finish ends the upstream side of a session that isFinished.
func (s *session) finish() {
	s.cancel() // first, so that the connection is not renewed any more
	if !s.out.produced.Load() && !s.out.gone.Load() {
		// A consumer that is busy doesn't read. A large answer would be cut off in any case.
		until := time.Now()
		if !s.out.streaming.Load() {
			until = until.Add(partingFor)
		}
		s.client.SetWriteDeadline(until)
	}
	s.mu.Lock()
	up, unheard := s.up.conn, s.renewal.withoutAcks && s.pending.size == 0
	s.mu.Unlock()
	if up != nil && (!unheard || !endRequests(up)) {
		up.Close()
	}
}

// endRequests tells a broker that no more requests come. It closes the connection once it has handled
// them all, also those that get no answer. endRequests returns false if up can't do that.
func endRequests(up net.Conn) bool {
	half, ok := up.(halfCloser)
	if !ok {
		return false
	}
	half.CloseWrite()
	if secured, ok := up.(*tls.Conn); ok { // Kafka can miss the end of TLS, so TCP has to end, too
		endRequests(secured.NetConn())
	}
	return true
}
