package proxy

import (
	"sync/atomic"
	"time"

	"github.com/oncegate/oncegate/internal/peer"
)

// A client's receive buffer is as small as a broker's, so that a backlog doesn't wait there. But that
// costs a fifth of the throughput with large batches. So the buffer may grow while the broker takes
// requests so fast that none waits long.

// A connection is fast if it carries fastBytes within fastWithin.
const (
	fastBytes  = 16 << 20
	fastWithin = 250 * time.Millisecond
)

// intake measures how fast a client's requests are taken.
type intake struct {
	bytes  int          // used by the request goroutine only
	since  int64        // the same; when bytes was zero
	fastAt atomic.Int64 // when the connection was last found to be fast; 0 while its buffer is small
}

// noteRead counts a request.
func (s *requests) noteRead(size int) {
	in := &s.intake
	if in.bytes == 0 {
		in.since = s.proxy.now()
	}
	if in.bytes += size; in.bytes < fastBytes {
		return
	}
	in.bytes = 0
	if now := s.proxy.now(); now-in.since < int64(fastWithin) && in.fastAt.Swap(now) == 0 {
		peer.Widen(s.client)
	}
}

// watchIntake makes the buffer small again if the connection is no longer fast.
func (s *session) watchIntake(now int64) {
	if at := s.intake.fastAt.Load(); at != 0 && now-at > int64(2*fastWithin) && s.intake.fastAt.CompareAndSwap(at, 0) {
		peer.Narrow(s.client)
	}
}
