package intake

import (
	"net"
	"sync/atomic"
	"time"

	"github.com/oncegate/oncegate/internal/socket/peer"
	"github.com/oncegate/oncegate/proxy/step/clock"
)

// The receive buffer of a client's connection is as small as a broker's, so that no backlog builds up
// there. But with large batches, that costs a fifth of the throughput. So the buffer may grow while the
// broker accepts requests so fast that none waits long.

// A connection is fast if it carries fastBytes within fastWithin.
const (
	fastBytes  = 16 << 20
	fastWithin = 250 * time.Millisecond
)

// Pace measures how fast a client's requests are read.
type Pace struct {
	bytes  int          // used by the request goroutine only
	since  int64        // when bytes was last zero; used by the request goroutine only
	fastAt atomic.Int64 // when the connection was last found to be fast; 0 while its buffer is small
}

// Note counts a request that was read from conn.
func (in *Pace) Note(conn net.Conn, size int, c *clock.Clock) {
	if in.bytes == 0 {
		in.since = c.Now()
	}
	in.bytes += size
	if in.bytes < fastBytes {
		return
	}
	in.bytes = 0
	now := c.Now()
	if now-in.since >= int64(fastWithin) {
		return
	}
	wasSmall := in.fastAt.Swap(now) == 0
	if wasSmall {
		peer.Widen(conn)
	}
}

// Watch makes the buffer small again if the connection is no longer fast.
func (in *Pace) Watch(conn net.Conn, now int64) {
	at := in.fastAt.Load()
	if at == 0 || now-at <= int64(2*fastWithin) {
		return
	}
	if in.fastAt.CompareAndSwap(at, 0) {
		peer.Narrow(conn)
	}
}
