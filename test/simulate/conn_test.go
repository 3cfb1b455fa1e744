package simulate

import (
	"encoding/binary"
	"io"
	"net"
	"os"
	"sync"
	"syscall"
	"time"
)

// conn is a connection between the proxy and its peer, a model client or broker. The proxy uses it
// as a net.Conn.
type conn struct {
	net    *network
	gate   int    // number of the proxy's start
	addr   string // to which it was dialled
	from   net.IP
	name   string // "" until the first frame shows for whom the connection is
	number int    // to sort connections with equal names
	dialer bool   // the proxy has dialled it, to a broker
	of     string // to a broker: the client whose requests are sent on it

	mu           sync.Mutex // protects what the proxy's goroutines use
	cond         sync.Cond
	in           []byte
	inErr        error
	out          []byte
	closed       bool
	linger       int  // in seconds; −1: the default
	peerClosed   bool // the end of the stream or a reset has arrived; there may still be data to read
	peerClosedAt time.Time
	broken       bool // a reset has arrived
	wrote        int  // bytes that the proxy has written
	acked        int  // those that the peer's kernel has acknowledged
	until        time.Time
	timer        *time.Timer

	// Only the simulation's goroutine uses these:
	peer     peer
	partial  []byte           // the beginning of a frame from the proxy
	sent     [2]int           // number of frames, by direction
	has      int              // bytes that the peer's kernel has received
	parcel   *parcel          // the latest one to the proxy
	coming   int              // number of parcels on their way to the proxy
	over     func()           // to be called after the last of them, if the peer has closed the connection
	last     [2]time.Duration // when the latest frame arrives, by direction
	cut      bool             // the proxy's side is closed
	gone     bool             // the peer's side is closed
	silent   bool             // nothing arrives any more, but no side notices
	loggedIn bool             // to a broker: it has accepted a SASL login
}

// peer is the model's side of a connection.
type peer interface {
	frame(c *conn, frame []byte) // a frame has arrived; it is without its length
	ended(c *conn)               // the connection is closed
}

// The directions of a connection.
const (
	toProxy = iota
	fromProxy
)

func (n *network) newConn(gate int, addr string) *conn {
	c := &conn{net: n, gate: gate, addr: addr, linger: -1, from: net.IPv4(127, 0, 0, 1)}
	c.cond.L = &c.mu
	n.mu.Lock()
	n.all = append(n.all, c)
	c.number = len(n.all)
	n.mu.Unlock()
	return c
}

func (c *conn) Read(b []byte) (int, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for {
		switch {
		case c.closed:
			return 0, net.ErrClosed
		case !c.until.IsZero() && !time.Now().Before(c.until):
			return 0, os.ErrDeadlineExceeded
		case len(c.in) > 0:
			n := copy(b, c.in)
			c.in = c.in[n:]
			return n, nil
		case c.inErr != nil:
			return 0, c.inErr
		}
		c.cond.Wait()
	}
}

func (c *conn) Write(b []byte) (int, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.closed {
		return 0, net.ErrClosed
	}
	if c.broken {
		return 0, &net.OpError{Op: "write", Net: "tcp", Err: syscall.EPIPE}
	}
	rest := b
	for c.dialer && len(c.out) == 0 && len(rest) > 4 {
		end := min(len(rest), 4+int(binary.BigEndian.Uint32(rest)))
		answer := c.net.world.answerNow(c, rest[4:end])
		if answer == nil {
			break
		}
		c.in, rest = append(c.in, answer...), rest[end:]
		c.cond.Broadcast()
	}
	if len(rest) == 0 {
		return len(b), nil
	}
	c.out = append(c.out, rest...)
	c.wrote += len(rest)
	c.net.changed(c)
	return len(b), nil
}

func (c *conn) Close() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.closed {
		return net.ErrClosed
	}
	c.closed = true
	if c.timer != nil {
		c.timer.Stop()
	}
	c.cond.Broadcast()
	c.net.changed(c)
	return nil
}

func (c *conn) SetReadDeadline(t time.Time) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.until = t
	if c.timer != nil {
		c.timer.Stop()
		c.timer = nil
	}
	if !t.IsZero() && !c.closed {
		c.timer = time.AfterFunc(time.Until(t), func() {
			c.mu.Lock()
			c.cond.Broadcast()
			c.mu.Unlock()
		})
	}
	c.cond.Broadcast()
	return nil
}

func (c *conn) SetDeadline(t time.Time) error    { return c.SetReadDeadline(t) }
func (c *conn) SetWriteDeadline(time.Time) error { return nil } // a write never blocks

// SetLinger has the meaning of net.TCPConn.SetLinger.
func (c *conn) SetLinger(seconds int) error {
	c.mu.Lock()
	c.linger = seconds
	c.mu.Unlock()
	return nil
}

// PeerClosed reports whether the kernel knows that the peer has closed the connection: the end of
// the stream or a reset has arrived.
func (c *conn) PeerClosed() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.peerClosed
}

// Unacknowledged returns how many of the written bytes the peer's kernel has not acknowledged. A
// kernel acknowledges received bytes, whether the program has read them or not, together with the
// next data or the end of the stream that it sends, or after 40 ms. Bytes that arrive after the
// peer has closed its socket are never acknowledged. After a reset nobody knows how many bytes have
// arrived, and the result is 0.
func (c *conn) Unacknowledged() int {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.inErr != nil && c.inErr != io.EOF {
		return 0
	}
	return c.wrote - c.acked
}

func (c *conn) acknowledge(upTo int) {
	c.mu.Lock()
	c.acked = max(c.acked, upTo)
	c.mu.Unlock()
}

// finished reports whether the peer has closed the connection without a reset. A reset may have
// followed later.
func (c *conn) finished() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.inErr == io.EOF
}

func (c *conn) LocalAddr() net.Addr { return &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1), Port: 1} }
func (c *conn) RemoteAddr() net.Addr {
	return &net.TCPAddr{IP: c.from, Port: 20_000 + c.number}
}

// arrive adds data that the proxy can read.
func (c *conn) arrive(b []byte) {
	c.mu.Lock()
	if c.inErr == nil {
		c.in = append(c.in, b...)
	}
	c.cond.Broadcast()
	c.mu.Unlock()
}

// end tells the proxy's side that the peer has closed the connection, with or without a reset. As on
// Linux, the proxy can still read the data that arrived before. If a reset follows the end of the
// stream, only the proxy's writes fail.
func (c *conn) end(reset bool) {
	c.mu.Lock()
	if !c.peerClosed {
		c.peerClosed, c.peerClosedAt = true, time.Now()
	}
	c.broken = c.broken || reset
	if c.inErr == nil {
		c.inErr = io.EOF
		if reset {
			c.inErr = &net.OpError{Op: "read", Net: "tcp", Err: os.NewSyscallError("read", syscall.ECONNRESET)}
		}
	}
	c.cond.Broadcast()
	c.mu.Unlock()
}

// took returns what the proxy has written since the last call, and whether it has closed the
// connection.
func (c *conn) took() (out []byte, closed bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	out, c.out = c.out, nil
	return out, c.closed
}

// Unread is what a kernel would say.
func (c *conn) Unread() int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return len(c.in)
}
