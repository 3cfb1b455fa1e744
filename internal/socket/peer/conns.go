package peer

import (
	"context"
	"crypto/tls"
	"errors"
	"net"
	"syscall"
)

// HalfCloser is a connection that can stop sending, and still receive.
type HalfCloser interface{ CloseWrite() error }

// EndRequests tells a broker that no more requests come. The broker closes the connection once it has
// handled them all, also those that get no response. EndRequests returns false if up can't do that.
func EndRequests(up net.Conn) bool {
	half, ok := up.(HalfCloser)
	if !ok {
		return false
	}
	half.CloseWrite()
	if secured, ok := up.(*tls.Conn); ok { // Kafka can miss the end of TLS, so TCP has to end, too
		EndRequests(secured.NetConn())
	}
	return true
}

// IsReset reports whether the other end has reset the connection.
func IsReset(err error) bool { return errors.Is(err, syscall.ECONNRESET) }

// Handshaker is a connection with TLS.
type Handshaker interface{ HandshakeContext(context.Context) error }
