package intake

import (
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/oncegate/oncegate/internal/peer"
	"github.com/oncegate/oncegate/proxy/internal/clock"
)

// A client's receive buffer is as small as a broker's, and little may wait unsent for the broker. So a
// backlog waits at the client. But then large batches are read and written in many pieces, which takes a
// quarter more processor time. So both may grow while the broker takes requests so fast that none waits long.

// A connection is busy or fast if it carries so many bytes within fastWithin.
const (
	busyBytes  = 4 << 20
	fastBytes  = 16 << 20
	fastWithin = 250 * time.Millisecond
)

// How many bytes may wait unsent for the broker. It is an eighth of what a busy or fast connection has
// just carried, so a short burst before a broker's quota sets in can't leave a long queue.
const (
	SlowUnsent = 128 << 10
	busyUnsent = busyBytes / 8
	fastUnsent = fastBytes / 8
)

// Pace measures how fast a client's requests are taken, and sizes the kernel's buffers by that.
type Pace struct {
	// LimitUnsent sets how many bytes may wait unsent for the broker. Until it is called, that is SlowUnsent.
	LimitUnsent func(bytes int)

	busy, fast gauge

	mu   sync.Mutex // serialises resize
	wide bool       // the receive buffer may grow
}

// Note counts a request that was read from conn.
func (in *Pace) Note(conn net.Conn, size int, c *clock.Clock) {
	busy := in.busy.rises(size, busyBytes, c)
	fast := in.fast.rises(size, fastBytes, c)
	if busy || fast {
		in.resize(conn)
	}
}

// Watch makes the buffers smaller again if the connection has slowed down.
func (in *Pace) Watch(conn net.Conn, now int64) {
	busy := in.busy.falls(now)
	fast := in.fast.falls(now)
	if busy || fast {
		in.resize(conn)
	}
}

// resize sizes the buffers as the gauges say.
func (in *Pace) resize(conn net.Conn) {
	in.mu.Lock()
	defer in.mu.Unlock()
	fast := in.fast.isUp()
	switch {
	case fast:
		in.LimitUnsent(fastUnsent)
	case in.busy.isUp():
		in.LimitUnsent(busyUnsent)
	default:
		in.LimitUnsent(SlowUnsent)
	}
	if fast && !in.wide {
		peer.Widen(conn)
	} else if !fast && in.wide {
		peer.Narrow(conn)
	}
	in.wide = fast
}

// gauge is up while a connection carries a certain number of bytes within fastWithin.
type gauge struct {
	bytes int          // used by the request goroutine only
	since int64        // the same; when bytes was zero
	upAt  atomic.Int64 // when the connection last did so; 0 while the gauge is down
}

func (g *gauge) isUp() bool { return g.upAt.Load() != 0 }

// rises counts a request towards goal bytes, and reports whether the gauge has gone up by that.
func (g *gauge) rises(size, goal int, c *clock.Clock) bool {
	if g.bytes == 0 {
		g.since = c.Now()
	}
	g.bytes += size
	if g.bytes < goal {
		return false
	}
	g.bytes = 0
	now := c.Now()
	return now-g.since < int64(fastWithin) && g.upAt.Swap(now) == 0
}

// falls puts the gauge down if its goal was not reached of late, and reports whether it did.
func (g *gauge) falls(now int64) bool {
	at := g.upAt.Load()
	return at != 0 && now-at > int64(2*fastWithin) && g.upAt.CompareAndSwap(at, 0)
}
