// Package pool keeps connections to brokers while nobody uses them.
package pool

import (
	"io"
	"slices"
	"sync"
	"time"
)

// Idle holds connections by address. The zero value is ready for use. It closes no connection while
// it holds its lock.
type Idle[C io.Closer] struct {
	mu     sync.Mutex
	all    []entry[C] // the most recently used one comes last
	closed bool
}

type entry[C any] struct {
	conn  C
	addr  string
	since time.Time
}

// Take removes and returns the connection to addr that was used last.
func (p *Idle[C]) Take(addr string) (conn C, ok bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for i, e := range slices.Backward(p.all) {
		if e.addr == addr {
			p.all = slices.Delete(p.all, i, i+1)
			return e.conn, true
		}
	}
	return conn, false
}

// Has reports whether there is a connection to addr.
func (p *Idle[C]) Has(addr string) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return slices.ContainsFunc(p.all, func(e entry[C]) bool { return e.addr == addr })
}

// Put adds a connection to addr. After Close, it closes the connection instead.
func (p *Idle[C]) Put(addr string, conn C) {
	p.mu.Lock()
	closed := p.closed
	if !closed {
		p.all = append(p.all, entry[C]{conn, addr, time.Now()})
	}
	p.mu.Unlock()
	if closed {
		conn.Close()
	}
}

// Drop closes the connections to addr.
func (p *Idle[C]) Drop(addr string) {
	p.drop(func(e entry[C], _ int) bool { return e.addr == addr })
}

// Expire closes the connections that were last used before a time.
func (p *Idle[C]) Expire(before time.Time) {
	p.drop(func(e entry[C], _ int) bool { return e.since.Before(before) })
}

// ExpireSpares is Expire, but keeps the connection to each address that was used last.
func (p *Idle[C]) ExpireSpares(before time.Time) {
	p.drop(func(e entry[C], newer int) bool {
		isSpare := slices.ContainsFunc(p.all[len(p.all)-newer:], func(other entry[C]) bool { return other.addr == e.addr })
		return isSpare && e.since.Before(before)
	})
}

// Trim closes all connections except the most recently used ones. keep says how many stay.
func (p *Idle[C]) Trim(keep int) {
	p.drop(func(_ entry[C], newer int) bool { return newer >= keep })
}

// Close closes all connections, and those that are put back later.
func (p *Idle[C]) Close() {
	p.mu.Lock()
	p.closed = true
	p.mu.Unlock()
	p.Trim(0)
}

// drop closes the connections that match. newer is the number of connections that were used later.
func (p *Idle[C]) drop(matches func(e entry[C], newer int) bool) {
	var dropped []C
	p.mu.Lock()
	kept := p.all[:0]
	for i, e := range p.all {
		if matches(e, len(p.all)-1-i) {
			dropped = append(dropped, e.conn)
		} else {
			kept = append(kept, e)
		}
	}
	clear(p.all[len(kept):])
	p.all = kept
	p.mu.Unlock()
	for _, conn := range dropped {
		conn.Close()
	}
}
