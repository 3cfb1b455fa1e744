package relay

import (
	"net"
	"sync"
	"sync/atomic"
	"time"
)

// Probe opens a session up for the tests of the whole proxy. They wait for its states and hold its locks,
// to force an order of events.
type Probe struct {
	*Session
	Socket             net.Conn
	UplinkMu, OutboxMu sync.Locker
	Written, Taken     *atomic.Int64 // see outbox
	GaveUp, Parting    *atomic.Bool
	Arrived            *func() int64
	Unwatch            func()
}

// NewProbe returns the probe of a session.
func NewProbe(s *Session) *Probe {
	return &Probe{s, s.socket, s.up.mu, &s.out.mu, &s.out.written, &s.out.taken, &s.up.gaveUp, &s.parting, &s.out.arrived, func() { s.unwatch() }}
}

// Counts is how much a session holds.
type Counts struct {
	Queued, Unwritten int // requests without an answer, and those of them that are not upstream yet
	Unsent            int // segments that are gathered for the broker
	Told              int // successes that the kernel has taken, and that are not known to have arrived
	Spare             int // batches for which memory is kept
	RenewalWaits      bool
}

// Counts returns how much the session holds. The caller must hold the lock of Client().Conn.
func (p *Probe) Counts() Counts {
	c := Counts{Queued: p.pending.size, Unwritten: p.up.renewal.unwritten, Unsent: len(p.up.unsent), RenewalWaits: p.up.renewal.quiet != nil}
	for c.Told < p.out.told.size && p.out.told.at(c.Told).end() <= p.Taken.Load() {
		c.Told++
	}
	for _, free := range p.free {
		c.Spare += cap(free.Batches)
	}
	return c
}

// Upstream returns the upstream connection, nil if there is none yet.
func (p *Probe) Upstream() net.Conn { return p.up.current() }

// EndsIn makes the authentication of the upstream connection end after d, as a broker may (KIP-368). It
// returns the connection.
func (p *Probe) EndsIn(d time.Duration) net.Conn {
	p.up.mu.Lock()
	defer p.up.mu.Unlock()
	p.mu.Lock()
	defer p.mu.Unlock()
	p.up.adopt(p.up.conn, time.Now().Add(d))
	return p.up.conn
}

// AwaitRenewal waits until the renewal that EndsIn has caused is over.
func (p *Probe) AwaitRenewal() { p.up.renewal.running.Wait() }

// Remembered returns how many bytes all sessions keep of answered requests.
func (c *Config) Remembered() int64 { return c.remembered.Load() }
