package relay

import (
	"math"
	"sync/atomic"

	"github.com/oncegate/oncegate/internal/socket/peer"
	"github.com/oncegate/oncegate/proxy/step"
)

// position says how far the request goroutine has come in the client's bytes. Any goroutine may use it.
type position struct {
	routed atomic.Int64 // where the current request begins
	// With TLS, the kernel holds more bytes than the requests have. So a cutoff has also passed once the connection is idle.
	hasCutoff atomic.Bool
	idles     atomic.Uint64
	ended     chan struct{}
}

// notePosition is called before each request.
func (r *requestReader) notePosition() {
	at := &r.s.position
	at.routed.Store(r.in.Consumed())
	if at.hasCutoff.Load() && !r.in.HasMore() {
		at.hasCutoff.Store(false)
		at.idles.Add(1)
	}
}

func (c conn) Cutoff() step.Cutoff {
	at, in := &c.s.position, c.s.reader.in
	if _, isEncrypted := c.s.socket.(peer.Handshaker); isEncrypted {
		at.hasCutoff.Store(true)
	}
	for {
		m := step.Cutoff{Bytes: in.Received(), Idles: at.idles.Load()}
		unread := c.s.unread()
		if m.Bytes == in.Received() {
			m.Bytes += int64(unread)
			return m
		}
	}
}

func (c conn) HasPassed(m step.Cutoff) bool {
	return c.s.position.routed.Load() >= m.Bytes || c.s.position.idles.Load() != m.Idles
}

// end is called when the request goroutine has read its last request. All cutoffs have passed then.
func (at *position) end() {
	at.routed.Store(math.MaxInt64)
	close(at.ended)
}

func (c conn) ReadingEnded() <-chan struct{} { return c.s.position.ended }

// unread returns how many of the client's bytes wait in the kernel.
func (s *Session) unread() int {
	if simulated, ok := s.socket.(interface{ Unread() int }); ok {
		return simulated.Unread()
	}
	return peer.Unread(s.socket)
}
