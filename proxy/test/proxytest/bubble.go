package proxytest

import (
	"context"
	"io"
	"net"
	"sync"
	"testing"
	"testing/synctest"

	"github.com/twmb/franz-go/pkg/kfake"

	"github.com/oncegate/oncegate/proxy"
	"github.com/oncegate/oncegate/test/kit/tap"
	"github.com/oncegate/oncegate/upstream"
)

// Bubble is a network in memory, for tests of time limits. They run with the clock of
// testing/synctest, which goes on only while all goroutines wait. So a sleep takes no time, and
// the machine's speed changes nothing.
type Bubble struct {
	T     *testing.T
	mu    sync.Mutex
	ports map[int]*bubbleListener
}

// InBubble runs a test in a bubble. It can't have subtests.
func InBubble(t *testing.T, test func(*testing.T, *Bubble)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) { test(t, &Bubble{T: t, ports: make(map[int]*bubbleListener)}) })
}

// NewRig is NewRig in the bubble.
func (b *Bubble) NewRig(change ...func(*proxy.Config)) *Rig {
	b.T.Helper()
	broker := b.NewBroker()
	return b.NewRigBefore(broker, broker.ListenAddrs(), change...)
}

func (b *Bubble) NewBroker(opts ...kfake.Opt) *kfake.Cluster {
	b.T.Helper()
	return NewBroker(b.T, append(opts, kfake.ListenFn(func(_, addr string) (net.Listener, error) { return b.Listen(addr) }))...)
}

func (b *Bubble) NewRigBefore(broker *kfake.Cluster, addrs []string, change ...func(*proxy.Config)) *Rig {
	b.T.Helper()
	up := upstream.Config{Brokers: addrs, Network: func(_ context.Context, addr string) (net.Conn, error) { return b.Dial(addr) }}
	return StartRig(b.T, up, broker, append([]func(*proxy.Config){func(c *proxy.Config) { c.Network = b.Listen }}, change...)...)
}

// ListenBefore is ListenBefore in the bubble.
func (b *Bubble) ListenBefore(target string, serve tap.Handler) (addr string) {
	l, _ := b.Listen("127.0.0.1:0")
	tap.Serve(b.T, l, func() (net.Conn, error) { return b.Dial(target) }, serve)
	return l.Addr().String()
}

func (b *Bubble) Listen(addr string) (net.Listener, error) {
	at, err := net.ResolveTCPAddr("tcp", addr)
	if err != nil {
		return nil, err
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	if at.Port == 0 {
		at.Port = 40_000 + len(b.ports)
	}
	l := &bubbleListener{addr: at, conns: make(chan net.Conn)}
	l.open, l.close = context.WithCancel(context.Background())
	b.ports[at.Port] = l
	return l, nil
}

func (b *Bubble) Dial(addr string) (net.Conn, error) {
	at, err := net.ResolveTCPAddr("tcp", addr)
	if err != nil {
		return nil, err
	}
	b.mu.Lock()
	l := b.ports[at.Port]
	b.mu.Unlock()
	if l == nil {
		return nil, net.ErrClosed
	}
	client, near := net.Pipe()
	far, server := net.Pipe()
	select {
	case l.conns <- bubbleConn{server}:
	case <-l.open.Done():
		return nil, net.ErrClosed
	}
	go carry(far, near)
	go carry(near, far)
	return bubbleConn{client}, nil
}

// carry passes bytes on. It holds those that are not read yet, as a kernel does.
func carry(to, from net.Conn) {
	held := make(chan []byte, 1024)
	go func() {
		defer close(held)
		for {
			piece := make([]byte, 4096)
			n, err := from.Read(piece)
			if err != nil {
				return
			}
			held <- piece[:n]
		}
	}()
	for piece := range held {
		to.Write(piece)
	}
	to.Close()
}

type bubbleListener struct {
	addr  *net.TCPAddr
	conns chan net.Conn
	open  context.Context
	close context.CancelFunc
}

func (l *bubbleListener) Accept() (net.Conn, error) {
	select {
	case c := <-l.conns:
		return c, nil
	case <-l.open.Done():
		return nil, net.ErrClosed
	}
}

func (l *bubbleListener) Close() error   { l.close(); return nil }
func (l *bubbleListener) Addr() net.Addr { return l.addr }

// bubbleConn answers the questions of internal/socket/peer: whatever is written has arrived, and only a
// read notices the end.
type bubbleConn struct{ net.Conn }

func (bubbleConn) Unacknowledged() int  { return 0 }
func (bubbleConn) PeerClosed() bool     { return false }
func (bubbleConn) LocalAddr() net.Addr  { return &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1), Port: 1} }
func (bubbleConn) RemoteAddr() net.Addr { return &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1), Port: 2} }

// Read reports this side's own Close as a socket does.
func (c bubbleConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	if err == io.ErrClosedPipe {
		err = net.ErrClosed
	}
	return n, err
}
