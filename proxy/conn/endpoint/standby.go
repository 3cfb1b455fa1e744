package endpoint

import (
	"context"
	"net"
	"sync"
	"time"

	"github.com/oncegate/oncegate/upstream/dial"
)

// After an election, a client is usually connected to the new leader already, but a writer needs a connection of its own.
// With TLS and a login, that takes about six round trips. So where connecting is slow, one connection to a broker stands by.

const (
	slowDial = 250 * time.Millisecond
	// standbyAge is the time after which a standby connection is closed. Brokers and load balancers drop idle ones.
	standbyAge = 3 * time.Minute
	// standbyPause is the time between two attempts to open one, if the first has failed.
	standbyPause = 30 * time.Second
)

// standbys has a chan net.Conn for each address whose standby connection is open, or is being opened.
type standbys struct{ sync.Map }

// take returns the standby connection to an address, or nil.
func (s *standbys) take(addr string) net.Conn {
	if offer, ok := s.Load(addr); ok {
		select {
		case conn := <-offer.(chan net.Conn):
			return conn
		default:
		}
	}
	return nil
}

// NeedsStandby reports whether connecting to the broker is slow, and no connection stands by.
func (e *Endpoint) NeedsStandby() bool {
	if e.Node < 0 || !e.isSlow.Load() {
		return false
	}
	_, hasOne := e.kafka.standbys.Load(e.Addr())
	return !hasOne
}

// StandBy opens a connection for the next Dial to the broker's address. It returns when that has taken it, when it is too
// old, or when ctx ends.
func (e *Endpoint) StandBy(ctx context.Context) {
	addr, offer := e.Addr(), make(chan net.Conn)
	if _, hasOne := e.kafka.standbys.LoadOrStore(addr, offer); hasOne {
		return
	}
	defer e.kafka.standbys.Delete(addr)
	conn, err := e.dialNew(ctx, addr)
	if err != nil {
		select {
		case <-time.After(standbyPause):
		case <-ctx.Done():
		}
		return
	}
	age := standbyAge
	if limited, ok := conn.(*dial.Session); ok {
		age = min(age, time.Until(limited.Ends)/2)
	}
	select {
	case offer <- conn:
		return
	case <-time.After(age):
	case <-ctx.Done():
	}
	conn.Close()
}

// dialNew opens a new connection, and notes whether that was slow.
func (e *Endpoint) dialNew(ctx context.Context, addr string) (net.Conn, error) {
	began := time.Now()
	conn, err := e.kafka.Dialer.Dial(ctx, addr)
	if err == nil {
		e.isSlow.Store(time.Since(began) >= slowDial)
	}
	return conn, err
}
