// Package limit shares scarce resources among unknown clients.
package limit

import (
	"context"
	"crypto/tls"
	"net"
	"net/http"
	"slices"
	"sync"
)

// Pool is an amount that its holders share. Take always succeeds: if the pool is used up, the
// oldest holders are dropped. So a client that takes much and never finishes can't starve the
// others, which need only milliseconds.
type Pool struct {
	max int

	mu   sync.Mutex
	used int
	held []holding // the oldest first
}

type holding struct {
	by     any
	amount int
	drop   func()
}

// NewPool returns a pool of that amount.
func NewPool(amount int) *Pool { return &Pool{max: amount} }

// Take gives amount to a holder, in addition to what it has. The holder may be any
// comparable value. drop is called if the holder is dropped. It must not block.
func (p *Pool) Take(by any, amount int, drop func()) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.used += amount
	if i := p.find(by); i >= 0 {
		p.held[i].amount += amount
	} else {
		p.held = append(p.held, holding{by, amount, drop})
	}
	for i := 0; p.used > p.max && i < len(p.held); {
		if p.held[i].by == by {
			i++
			continue
		}
		p.held[i].drop()
		p.remove(i)
	}
}

// Leave gives back everything that a holder has. After that its drop is not called.
func (p *Pool) Leave(by any) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if i := p.find(by); i >= 0 {
		p.remove(i)
	}
}

func (p *Pool) find(by any) int {
	return slices.IndexFunc(p.held, func(h holding) bool { return h.by == by })
}

func (p *Pool) remove(i int) {
	p.used -= p.held[i].amount
	p.held = slices.Delete(p.held, i, i+1)
}

// Connections returns a hook for http.Server.ConnState that keeps at most n connections. If one
// more arrives, the hook closes the connection whose last request is the oldest.
// netutil.LimitListener would make the new connection wait instead, and Kubernetes' probes would
// wait too.
func Connections(n int) func(net.Conn, http.ConnState) {
	pool := NewPool(n)
	return func(c net.Conn, state http.ConnState) {
		switch state {
		case http.StateNew, http.StateActive:
			pool.Leave(c)
			pool.Take(c, 1, func() { closeNow(c) })
		case http.StateClosed, http.StateHijacked:
			pool.Leave(c)
		}
	}
}

type connKey struct{}

// WithConn is a hook for http.Server.ConnContext, which Requests needs.
func WithConn(ctx context.Context, c net.Conn) context.Context {
	return context.WithValue(ctx, connKey{}, c)
}

// Requests lets h answer at most n requests at a time. If one more arrives, the connection of the oldest is closed.
func Requests(n int, h http.Handler) http.Handler {
	pool := NewPool(n)
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		c := r.Context().Value(connKey{}).(net.Conn)
		pool.Take(c, 1, func() { closeNow(c) })
		defer pool.Leave(c)
		h.ServeHTTP(w, r)
	})
}

// closeNow closes a connection without the closing message of TLS, which may block.
func closeNow(c net.Conn) {
	if t, ok := c.(*tls.Conn); ok {
		c = t.NetConn()
	}
	c.Close()
}
