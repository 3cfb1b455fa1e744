// Package peer asks the kernel about the other side of a connection: whether it has
// closed the connection, and how much of the written data it has received.
package peer

import (
	"context"
	"net"
)

// inner returns the connection below TLS.
func inner(conn net.Conn) net.Conn {
	if encrypted, ok := conn.(interface{ NetConn() net.Conn }); ok {
		return encrypted.NetConn()
	}
	return conn
}

// Cut closes a connection without the last message of TLS. If the other side refused that message,
// Last would take its bytes for those of an answer.
func Cut(conn net.Conn) { inner(conn).Close() }

// simulated is a connection in a simulated network. It answers these questions itself,
// instead of the kernel.
type simulated interface {
	Unacknowledged() int
	PeerClosed() bool
}

// Listen listens for TCP connections, and accepts no Multipath TCP: of such a connection the
// kernel tells only what one of its paths has received.
func Listen(addr string) (net.Listener, error) {
	var c net.ListenConfig
	c.SetMultipathTCP(false)
	return c.Listen(context.Background(), "tcp", addr)
}
