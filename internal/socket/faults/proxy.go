// Package faults breaks the connections of Kafka clients at chosen points of a Produce
// request's way. A [Proxy] passes frames on, and a [Plan] decides which fault strikes
// each request.
package faults

import (
	"context"
	"fmt"
	"net"
	"sync"
	"sync/atomic"
	"time"
)

// Proxy passes Kafka frames between clients and one target.
type Proxy struct {
	// Advertise replaces the broker addresses in responses, so that clients of a
	// cluster with one broker keep coming through the proxy. Set it before you
	// call Addr and before the first connection.
	Advertise bool

	pace     pace
	listener net.Listener
	target   string
	plan     *Plan
	closing  context.Context
	stop     context.CancelFunc
	work     sync.WaitGroup
	answers  atomic.Int64 // counts the responses that were passed on

	mu    sync.Mutex
	links map[*link]struct{}
}

// Listen starts a proxy at addr in front of target.
func Listen(addr, target string, plan *Plan) (*Proxy, error) {
	l, err := net.Listen("tcp", addr)
	if err != nil {
		return nil, fmt.Errorf("fault proxy in front of %s: %w", target, err)
	}
	p := &Proxy{listener: l, target: target, plan: plan, links: make(map[*link]struct{})}
	p.closing, p.stop = context.WithCancel(context.Background())
	p.work.Go(p.accept)
	return p, nil
}

// Addr returns the address on which the proxy listens.
func (p *Proxy) Addr() string {
	p.mu.Lock() // with the lock in serve, this makes Advertise visible there
	defer p.mu.Unlock()
	return p.listener.Addr().String()
}

// Answers returns how many responses the proxy has passed on.
func (p *Proxy) Answers() int64 { return p.answers.Load() }

// Close ends the proxy and all its connections.
func (p *Proxy) Close() {
	p.stop()
	p.listener.Close()
	p.CutAll()
	p.work.Wait()
}

// CutAll closes all open connections, even with data on its way.
func (p *Proxy) CutAll() { p.Break(Cut) }

func (p *Proxy) accept() {
	for {
		client, err := p.listener.Accept()
		if err != nil {
			return
		}
		p.work.Go(func() { p.serve(client.(*net.TCPConn)) })
	}
}

func (p *Proxy) serve(client *net.TCPConn) {
	defer client.Close()
	dialer := net.Dialer{Timeout: 5 * time.Second}
	server, err := dialer.DialContext(p.closing, "tcp", p.target)
	if err != nil {
		client.SetLinger(0) // a client without the proxy would be refused; a normal close would look different
		return
	}
	l := newLink(client, server.(*net.TCPConn), p)
	p.mu.Lock()
	if p.Advertise {
		l.self = p.listener.Addr().(*net.TCPAddr)
	}
	p.links[l] = struct{}{}
	p.mu.Unlock()
	if p.closing.Err() != nil { // Close may have called CutAll before this link was listed
		l.closeBoth()
	}
	l.run()
	p.mu.Lock()
	delete(p.links, l)
	p.mu.Unlock()
}
