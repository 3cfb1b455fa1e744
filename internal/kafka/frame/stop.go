package frame

import (
	"crypto/tls"
	"errors"
	"net"
	"os"
	"syscall"
	"time"
)

// Stop ends reading. It may be called from another goroutine. The reader still returns what
// has arrived, as far as AfterStop says, and then ErrStopped.
func (f *Reader) Stop() {
	f.stopped.Store(true)
	f.conn.SetReadDeadline(past)
}

// ErrStopped is returned after Stop.
var ErrStopped = errors.New("reading was stopped")

// stopTimeout is how long a stopped reader waits for bytes that are known to come.
const stopTimeout = time.Second

// receiveAfterStop replaces receive once Stop was called.
func (f *Reader) receiveAfterStop() error {
	more, wait := true, false
	if f.AfterStop != nil {
		more, wait = f.AfterStop(f.late, f.w > f.r)
	}
	if !more {
		return ErrStopped
	}
	err := f.receiveUntil(past) // TLS returns buffered bytes even after the deadline
	// A deadline may also be moved by another call of Stop.
	until := time.Now().Add(stopTimeout)
	for errors.Is(err, os.ErrDeadlineExceeded) && (wait || hasArrived(f.conn)) && time.Now().Before(until) {
		err = f.receiveUntil(until)
	}
	if err == nil {
		f.late += max(f.n, 0)
	}
	return err
}

func (f *Reader) receiveUntil(t time.Time) error {
	f.conn.SetReadDeadline(t)
	return f.receive()
}

// hasArrived reports whether bytes wait in the kernel.
func hasArrived(conn net.Conn) bool {
	if queued, ok := conn.(interface{ Unread() int }); ok {
		return queued.Unread() > 0
	}
	if encrypted, ok := conn.(*tls.Conn); ok {
		conn = encrypted.NetConn()
	}
	tcp, ok := conn.(*net.TCPConn)
	if !ok {
		return false
	}
	n := 0
	if raw, err := tcp.SyscallConn(); err == nil {
		raw.Control(func(fd uintptr) { n, _, _ = syscall.Recvfrom(int(fd), make([]byte, 1), syscall.MSG_PEEK) })
	}
	return n > 0
}
