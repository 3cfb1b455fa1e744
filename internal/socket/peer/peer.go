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

// Cut closes a connection without TLS's close_notify. If the other side refused that message, Last would
// count its bytes as those of a response that was not received.
func Cut(conn net.Conn) { inner(conn).Close() }

// Reset closes a connection so that the other side's next read or write fails. What was written
// and has not arrived is lost.
func Reset(conn net.Conn) {
	ResetAtEnd(conn)
	Cut(conn)
}

// ResetAtEnd makes a connection end like Reset, however it is closed, and also if the process is killed. Otherwise the kernel
// goes on sending what has not arrived, for minutes.
func ResetAtEnd(conn net.Conn) {
	if tcp, ok := inner(conn).(*net.TCPConn); ok {
		tcp.SetLinger(0)
	}
}

// DeliverAtEnd undoes ResetAtEnd.
func DeliverAtEnd(conn net.Conn) {
	if tcp, ok := inner(conn).(*net.TCPConn); ok {
		tcp.SetLinger(-1)
	}
}

// End is the other end of a connection.
type End struct {
	Closed bool // its program has closed the connection, or its half of it
	Unread int  // bytes that have arrived, and that its program has not read; 0 if Closed
}

// simulated is a connection in a simulated network. This package asks it instead of the
// kernel.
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
