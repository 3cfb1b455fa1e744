//go:build !linux

package peer

import (
	"errors"
	"net"
	"net/netip"
	"time"
)

// Destination can't ask the kernel on this system.
func Destination(net.Conn) (netip.AddrPort, error) { return netip.AddrPort{}, errors.ErrUnsupported }

// Received can't ask the kernel on this system: all written bytes count as received.
func Received(conn net.Conn, written int64) int64 {
	if s, ok := conn.(simulated); ok {
		return written - int64(s.Unacknowledged())
	}
	return written
}

// Sending can't ask the kernel on this system: nothing counts as waiting.
func Sending(net.Conn) bool { return false }

// Last can't ask the kernel on this system either.
func Last(conn net.Conn, written int64) int64 { return Received(conn, written) }

// Unread can't ask the kernel on this system: nothing counts as waiting.
func Unread(net.Conn) int { return 0 }

// Widen would let a connection's receive buffer grow again after Narrow. It does nothing on this system.
func Widen(net.Conn) {}

// Narrow does nothing on this system.
func Narrow(net.Conn) {}

// AcknowledgeAtOnce does nothing on this system.
func AcknowledgeAtOnce(net.Conn) {}

// LimitUnsent does nothing on this system.
func LimitUnsent(net.Conn) {}

// TakeAll does nothing on this system.
func TakeAll(net.Conn) {}

// Refuses can't ask the kernel on this system: only the next write tells.
func Refuses(net.Conn, time.Duration) bool { return false }

// IsUnanswered can't ask the kernel on this system: a silent machine looks like a slow program.
func IsUnanswered(net.Conn) bool { return false }

// Neighbour can't ask the kernel on this system.
func Neighbour(net.Conn) (End, bool) { return End{}, false }

// Watch does nothing on this system: the reader of a connection notices its end.
type Watch struct{}

// NewWatch returns a watch.
func NewWatch() (*Watch, error) { return &Watch{}, nil }

// Add does nothing on this system.
func (*Watch) Add(net.Conn, func()) (forget func()) { return func() {} }

// Look does nothing on this system.
func (*Watch) Look() {}

// Close ends the watch.
func (*Watch) Close() {}
