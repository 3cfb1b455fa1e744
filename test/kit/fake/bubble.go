package fake

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"
)

// network is the network of a bubble. It lies in memory.
type network struct {
	kfake.VirtualNetwork
	ports atomic.Int32 // how many were given out
}

var networks sync.Map // *testing.T → *network

// InBubble runs a test in a bubble of testing/synctest, and in parallel with others. Its clock moves only
// while all of its goroutines wait. So its times are exact, and a sleep costs nothing.
//
// For the t that test gets, the functions of this package use a network in memory.
func InBubble(t *testing.T, test func(t *testing.T)) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		networks.Store(t, new(network))
		t.Cleanup(func() { networks.Delete(t) })
		test(t)
	})
}

// networkOf returns nil outside of a bubble.
func networkOf(t *testing.T) *network {
	found, _ := networks.Load(t)
	n, _ := found.(*network)
	return n
}

func (n *network) unusedAddr() string { return fmt.Sprintf("localhost:%d", 9000+n.ports.Add(1)) }

// Listen is net.Listen in the test's network. For port 0, it takes one that belongs to the test. The kernel
// would give the port of a broker that has ended to the next listener, which may be another test's.
func Listen(t *testing.T) func(network, addr string) (net.Listener, error) {
	listen := net.Listen
	if n := networkOf(t); n != nil {
		listen = n.Listen
	}
	return func(network, addr string) (net.Listener, error) {
		if strings.HasSuffix(addr, ":0") {
			addr = UnusedAddr(t)
		}
		return listen(network, addr)
	}
}

// Dial returns a function that connects to an address in the test's network.
func Dial(t *testing.T) func(ctx context.Context, addr string) (net.Conn, error) {
	n := networkOf(t)
	return func(ctx context.Context, addr string) (net.Conn, error) {
		if n == nil {
			return new(net.Dialer).DialContext(ctx, "tcp", addr)
		}
		conn, err := n.DialContext(ctx, "tcp", addr)
		if err != nil {
			return nil, cmp.Or[error](ctx.Err(), &net.OpError{Op: "dial", Err: os.NewSyscallError("connect", syscall.ECONNREFUSED)})
		}
		return socket{conn}, nil
	}
}

// socket is a pipe with the errors of a socket. A socket accepts deadlines after its peer has closed it.
type socket struct{ net.Conn }

func (s socket) SetDeadline(t time.Time) error      { s.Conn.SetDeadline(t); return nil }
func (s socket) SetReadDeadline(t time.Time) error  { s.Conn.SetReadDeadline(t); return nil }
func (s socket) SetWriteDeadline(t time.Time) error { s.Conn.SetWriteDeadline(t); return nil }

func (s socket) Read(p []byte) (int, error) {
	n, err := s.Conn.Read(p)
	if errors.Is(err, io.ErrClosedPipe) {
		err = net.ErrClosed
	}
	return n, err
}

func (s socket) Write(p []byte) (int, error) {
	n, err := s.Conn.Write(p)
	if errors.Is(err, io.ErrClosedPipe) {
		err = syscall.EPIPE
	}
	return n, err
}

// Serve returns an address whose connections get a greeting, and then never an answer. Unless stay is
// set, they are closed at once. In a bubble, the greeting must be empty.
func Serve(t *testing.T, greeting string, stay bool) string {
	t.Helper()
	l, err := Listen(t)("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	var serving sync.WaitGroup
	serving.Go(func() {
		for {
			conn, err := l.Accept()
			if err != nil {
				return
			}
			serving.Go(func() {
				defer conn.Close()
				defer context.AfterFunc(t.Context(), func() { conn.Close() })()
				if greeting != "" {
					io.WriteString(conn, greeting)
				}
				if stay {
					io.Copy(io.Discard, conn)
				}
			})
		}
	})
	t.Cleanup(func() { l.Close(); serving.Wait() })
	return l.Addr().String()
}

// Silent returns an address that accepts connections, and never answers.
func Silent(t *testing.T) string {
	t.Helper()
	return Serve(t, "", true)
}
