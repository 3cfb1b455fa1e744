// Package refusing lets a listener refuse connections for a while, and keep its port.
package refusing

import (
	"errors"
	"net"
	"sync"
	"syscall"
)

// Listener is a listener whose socket can stop listening. Its connections are not touched by that, except those that were
// not accepted yet.
type Listener struct {
	net.Listener
	socket syscall.RawConn

	mu         sync.Mutex
	changed    sync.Cond
	isRefusing bool
	refusals   int // how often it has begun to refuse
	isClosed   bool
}

// Wrap returns a Listener, or nil if l or this system can't refuse. l must have a method SyscallConn. Its port must not
// be one that the kernel has chosen, since the kernel would take that back.
func Wrap(l net.Listener) *Listener {
	conn, ok := l.(syscall.Conn)
	if !ok || !isSupported {
		return nil
	}
	socket, err := conn.SyscallConn()
	if err != nil {
		return nil
	}
	wrapped := &Listener{Listener: l, socket: socket}
	wrapped.changed.L = &wrapped.mu
	return wrapped
}

// Refuse makes the port refuse connections, or accept them again. After an error, it does what it did before.
func (l *Listener) Refuse(refuse bool) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if refuse == l.isRefusing || l.isClosed {
		return nil
	}
	turn := listenAgain
	if refuse {
		turn = stopListening
	}
	var turnErr error
	err := l.socket.Control(func(fd uintptr) { turnErr = turn(int(fd)) })
	if err := errors.Join(err, turnErr); err != nil {
		return err
	}
	l.isRefusing = refuse
	if refuse {
		l.refusals++
	}
	l.changed.Broadcast()
	return nil
}

// Accept returns the next connection. While the port refuses, it waits.
func (l *Listener) Accept() (net.Conn, error) {
	for before := l.awaitListening(); ; {
		conn, err := l.Listener.Accept()
		if !errors.Is(err, syscall.EINVAL) { // which means that the socket does not listen
			return conn, err
		}
		after := l.awaitListening()
		if after == before {
			return nil, err
		}
		before = after
	}
}

func (l *Listener) awaitListening() (refusals int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for l.isRefusing && !l.isClosed {
		l.changed.Wait()
	}
	return l.refusals
}

// Close frees the port.
func (l *Listener) Close() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.isClosed = true
	l.changed.Broadcast()
	return l.Listener.Close()
}
