package tap

import (
	"context"
	"net"
	"sync"
	"sync/atomic"
	"testing"
)

// Switch is a tap that can be switched off. It then looks like a server that was killed: its connections end, and its
// port refuses new ones.
type Switch struct {
	Addr string

	tb     testing.TB
	target string
	open   atomic.Int32
	off    func()
	hangUp func()
}

// NewSwitch runs a tap that is on, until the test ends. addr must stay free while it is off; see kafka.Ports.
func NewSwitch(tb testing.TB, addr, target string) *Switch {
	s := &Switch{Addr: addr, tb: tb, target: target}
	s.On()
	tb.Cleanup(s.Off)
	return s
}

// On opens the port.
func (s *Switch) On() {
	s.tb.Helper()
	l, err := net.Listen("tcp", s.Addr)
	if err != nil {
		s.tb.Fatal(err)
	}
	running, stop := context.WithCancel(context.Background())
	s.hangUp = stop
	var work sync.WaitGroup
	work.Go(func() {
		for client, err := l.Accept(); err == nil; client, err = l.Accept() {
			work.Go(func() { s.join(running, client) })
		}
	})
	s.off = func() {
		l.Close()
		stop()
		work.Wait()
	}
}

func (s *Switch) join(running context.Context, client net.Conn) {
	s.open.Add(1)
	defer s.open.Add(-1)
	defer client.Close()
	if running.Err() != nil {
		return
	}
	defer context.AfterFunc(running, func() { client.Close() })()
	if server, err := net.Dial("tcp", s.target); err == nil {
		Join(client, server)
	}
}

// Off closes the port, and then its connections.
func (s *Switch) Off() { s.off() }

// HangUp makes the tap look like a TCP proxy whose server is down, until Off. Its connections end, and it closes new ones.
func (s *Switch) HangUp() { s.hangUp() }

// Connections returns how many connections are open.
func (s *Switch) Connections() int { return int(s.open.Load()) }
