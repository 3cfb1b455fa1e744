package proxy

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"sync"
	"syscall"

	"go.uber.org/zap"

	"github.com/oncegate/oncegate/internal/peer"
	"github.com/oncegate/oncegate/upstream"
)

// A redirected client connects to a broker's own address, and the kernel hands the connection to
// the bootstrap listener. The client chooses that address. So it only selects one of the addresses
// that Oncegate has from its settings or from Kafka, and nobody else gets Oncegate's credentials.

var (
	errNoBroker      = errors.New("no known broker has this address, and it is not in UPSTREAM_BROKERS")
	errSharedAddress = errors.New("several brokers have this address")
	errNoKafka       = errors.New("Kafka has not answered yet; check that Oncegate runs as the user whose connections are not redirected")
)

// listenOnIPv6 adds a bootstrap listener on ::1, where redirected IPv6 connections arrive. It does
// nothing on a machine without IPv6.
func (l *listeners) listenOnIPv6() error {
	_, port, _ := net.SplitHostPort(l.bootstrap.Addr().String())
	listener, err := l.proxy.cfg.Network(net.JoinHostPort("::1", port))
	switch {
	case err == nil:
		l.ipv6 = listener
	case !errors.Is(err, syscall.EADDRNOTAVAIL) && !errors.Is(err, syscall.EAFNOSUPPORT):
		return fmt.Errorf("can't listen for redirected IPv6 connections: %w; free the port, or set LISTEN_ADDRESS to another", err)
	}
	return nil
}

// isRedirected reports whether a connection was meant for another machine. Such a connection
// arrives at a loopback address, but doesn't come from one.
func (p *Proxy) isRedirected(conn net.Conn) bool {
	return p.cfg.Redirected && hostOf(conn) != loopback
}

// destination returns the endpoint that a redirected connection was meant for. If there is none,
// it logs why and returns nil.
func (p *Proxy) destination(conn net.Conn) (e *endpoint) {
	ctx, cancel := context.WithTimeout(p.ctx, p.cfg.GiveUp)
	defer cancel()
	to, err := peer.Destination(conn)
	if err == nil {
		e, err = p.listeners.route(ctx, to)
	}
	if err != nil && p.ctx.Err() == nil {
		p.log.Warn("closed a redirected connection", zap.Stringer("destination", to), zap.Error(err))
	}
	return e
}

// route returns the endpoint for an IP address and port. It remembers the result, so that most
// connections resolve one name and not those of all brokers.
func (l *listeners) route(ctx context.Context, to netip.AddrPort) (*endpoint, error) {
	select {
	case <-l.proxy.cfg.Cluster.Ready():
	case <-ctx.Done():
		return nil, errNoKafka
	}
	l.mu.Lock()
	if l.routes == nil {
		l.routes = make(map[netip.AddrPort]*endpoint)
	}
	routes, last := l.routes, l.routes[to]
	l.mu.Unlock()
	if last != nil && upstream.LeadsTo(ctx, *last.addr.Load(), to) {
		return last, nil
	}
	e, err := l.search(ctx, to)
	if err == nil {
		l.mu.Lock()
		routes[to] = e // if the brokers have changed meanwhile, this map is no longer used
		l.mu.Unlock()
	}
	return e, err
}

// search looks for an IP address and port among the brokers, then among the bootstrap addresses.
func (l *listeners) search(ctx context.Context, to netip.AddrPort) (*endpoint, error) {
	var brokers, seeds []*endpoint
	l.mu.Lock()
	for _, b := range l.byNode {
		brokers = append(brokers, b.endpoint)
	}
	l.mu.Unlock()
	if brokers = leadingTo(ctx, brokers, to); len(brokers) > 1 {
		// A broker that is gone may have left its address to a new one.
		current := l.proxy.cfg.Cluster.Brokers()
		brokers = slices.DeleteFunc(brokers, func(e *endpoint) bool {
			return !slices.ContainsFunc(current, func(b upstream.Broker) bool { return b.ID == e.node })
		})
	}
	if len(brokers) > 1 {
		return nil, errSharedAddress
	}
	if len(brokers) == 1 {
		return brokers[0], nil
	}
	// The client may mean a broker that Oncegate doesn't know yet, so no other one will do.
	for _, addr := range l.proxy.cfg.Bootstrap {
		e := newEndpoint(l.proxy, -1, addr)
		e.pinned = to
		seeds = append(seeds, e)
	}
	if seeds = leadingTo(ctx, seeds, to); len(seeds) == 0 {
		return nil, errNoBroker
	}
	return seeds[0], nil
}

// leadingTo removes the endpoints whose address doesn't resolve to to.
func leadingTo(ctx context.Context, all []*endpoint, to netip.AddrPort) []*endpoint {
	var resolving sync.WaitGroup
	for i, e := range all {
		resolving.Go(func() {
			if !upstream.LeadsTo(ctx, *e.addr.Load(), to) {
				all[i] = nil
			}
		})
	}
	resolving.Wait()
	return slices.DeleteFunc(all, func(e *endpoint) bool { return e == nil })
}
