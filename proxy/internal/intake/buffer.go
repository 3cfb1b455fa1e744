package intake

import (
	"net"
	"sync/atomic"
	"time"

	"github.com/oncegate/oncegate/internal/peer"
	"github.com/oncegate/oncegate/proxy/internal/clock"
)

// A client's receive buffer is as small as a broker's, so that a backlog doesn't wait there. But that
// costs a fifth of the throughput with large batches. So the buffer may grow while the broker takes
// requests so fast that none waits long.

// A connection is fast if it carries fastBytes within fastWithin.
const (
	fastBytes  = 16 << 20
	fastWithin = 250 * time.Millisecond
)

// Pace measures how fast a client's requests are taken.
type Pace struct {
	bytes  int          // used by the request goroutine only
	since  int64        // the same; when bytes was zero
	fastAt atomic.Int64 // when the connection was last found to be fast; 0 while its buffer is small
}

// Note counts a request that was read from conn.
func (in *Pace) Note(conn net.Conn, size int, c *clock.Clock) {
	if in.bytes == 0 {
		in.since = c.Now()
	}
	if in.bytes += size; in.bytes < fastBytes {
		return
	}
	in.bytes = 0
	if now := c.Now(); now-in.since < int64(fastWithin) && in.fastAt.Swap(now) == 0 {
		peer.Widen(conn)
	}
}

// Watch makes the buffer small again if the connection is no longer fast.
func (in *Pace) Watch(conn net.Conn, now int64) {
	if at := in.fastAt.Load(); at != 0 && now-at > int64(2*fastWithin) && in.fastAt.CompareAndSwap(at, 0) {
		peer.Narrow(conn)
	}
}
