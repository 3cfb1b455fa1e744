package redis

import (
	"bytes"
	"net"
	"time"
)

// Piece is some bytes on their way through a relay.
type Piece struct {
	Bytes  []byte
	Answer bool      // they come from the server
	Read   time.Time // when the relay got them
}

// Relay passes connections on to a server, until the listener is closed. It calls watch before it
// passes a piece on. Until watch returns, later pieces in the same direction wait.
func Relay(server string, watch func(Piece)) (net.Listener, error) {
	return RelayAt("127.0.0.1:0", server, watch)
}

// RelayAt is Relay for a given address.
func RelayAt(addr, server string, watch func(Piece)) (net.Listener, error) {
	l, err := net.Listen("tcp", addr)
	if err != nil {
		return nil, err
	}
	go func() {
		for {
			near, err := l.Accept()
			if err != nil {
				return
			}
			far, err := net.Dial("tcp", server)
			if err != nil {
				near.Close()
				continue
			}
			go pass(far, near, false, watch)
			go pass(near, far, true, watch)
		}
	}()
	return l, nil
}

func pass(to, from net.Conn, answer bool, watch func(Piece)) {
	defer to.Close()
	pieces := make(chan Piece, 1024)
	go func() {
		defer close(pieces)
		for buf := make([]byte, 64<<10); ; {
			n, err := from.Read(buf)
			if err != nil {
				return
			}
			pieces <- Piece{bytes.Clone(buf[:n]), answer, time.Now()}
		}
	}()
	for p := range pieces {
		watch(p)
		to.Write(p.Bytes) // if it fails, the other direction ends both connections
	}
}
