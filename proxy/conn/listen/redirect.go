package listen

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

	"github.com/oncegate/oncegate/internal/report/notice"
	"github.com/oncegate/oncegate/internal/socket/peer"
	"github.com/oncegate/oncegate/proxy/conn/endpoint"
	"github.com/oncegate/oncegate/upstream"
	"github.com/oncegate/oncegate/upstream/dial"
)

// A redirected client connects to the broker's real address, and the kernel hands the connection to the
// bootstrap listener. The client can choose any address. So Oncegate connects only to addresses that it
// has from its settings or from Kafka, and nobody else gets its credentials. Any other connection is closed. If it were
// passed on as it is, it would be unprotected, and nobody would know.

var (
	ErrNoBroker      = errors.New("no known broker has this address, and it is not in UPSTREAM_BROKERS")
	errSharedAddress = errors.New("several brokers have this address")
	errNoKafka       = errors.New("Kafka has not answered yet; check that Oncegate runs as the user whose connections are not redirected")
)

// listenOnIPv6 adds a bootstrap listener on ::1, where redirected IPv6 connections arrive. It does
// nothing on a machine without IPv6.
func (l *Listeners) listenOnIPv6() error {
	_, port, _ := net.SplitHostPort(l.bootstrap.Addr().String())
	listener, err := l.cfg.Network(net.JoinHostPort("::1", port))
	switch {
	case err == nil:
		l.ipv6 = listener
	case !errors.Is(err, syscall.EADDRNOTAVAIL) && !errors.Is(err, syscall.EAFNOSUPPORT):
		return fmt.Errorf("can't listen for redirected IPv6 connections: %w; free the port, or set LISTEN_ADDRESS to another", err)
	}
	return nil
}

// IsRedirected reports whether a connection was meant for another machine. Such a connection
// arrives at a loopback address, but doesn't come from one.
func (l *Listeners) IsRedirected(conn net.Conn) bool {
	return l.cfg.Redirected && peer.HostOf(conn) != peer.Loopback
}

// Destination returns the endpoint that a redirected connection was meant for. If there is none,
// it logs why and returns nil.
func (l *Listeners) Destination(running context.Context, conn net.Conn) (e *endpoint.Endpoint) {
	ctx, cancel := context.WithTimeout(running, l.cfg.GiveUp)
	defer cancel()
	to, err := peer.Destination(conn)
	if err == nil {
		e, err = l.Route(ctx, to)
	}
	if err != nil && running.Err() == nil {
		notice.RedirectClosed.Log(l.cfg.Log, zap.Stringer("destination", to), zap.Error(err))
	}
	return e
}

// Route returns the endpoint for an IP address and port. It caches the result, so that most connections
// need one DNS lookup instead of one for each broker.
func (l *Listeners) Route(ctx context.Context, to netip.AddrPort) (*endpoint.Endpoint, error) {
	select {
	case <-l.cfg.Kafka.Cluster.Ready():
	case <-ctx.Done():
		return nil, errNoKafka
	}
	l.mu.Lock()
	if l.routes == nil {
		l.routes = make(map[netip.AddrPort]*endpoint.Endpoint)
	}
	routes, last := l.routes, l.routes[to]
	l.mu.Unlock()
	if last != nil && dial.LeadsTo(ctx, last.Addr(), to) {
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
func (l *Listeners) search(ctx context.Context, to netip.AddrPort) (*endpoint.Endpoint, error) {
	var brokers, seeds []*endpoint.Endpoint
	l.mu.Lock()
	for _, b := range l.byNode {
		brokers = append(brokers, b.endpoint)
	}
	l.mu.Unlock()
	brokers = leadingTo(ctx, brokers, to)
	if len(brokers) > 1 {
		// A broker that is gone may have left its address to a new one.
		current := l.cfg.Kafka.Cluster.Brokers()
		brokers = slices.DeleteFunc(brokers, func(e *endpoint.Endpoint) bool {
			return !slices.ContainsFunc(current, func(b upstream.Broker) bool { return b.ID == e.Node })
		})
	}
	if len(brokers) > 1 {
		return nil, errSharedAddress
	}
	if len(brokers) == 1 {
		return brokers[0], nil
	}
	// The client may mean a broker that Oncegate doesn't know yet. So the endpoint is pinned to exactly
	// the address that the client chose.
	for _, addr := range l.cfg.Kafka.Bootstrap {
		e := endpoint.New(l.cfg.Kafka, -1, addr)
		e.Pinned = to
		seeds = append(seeds, e)
	}
	seeds = leadingTo(ctx, seeds, to)
	if len(seeds) == 0 {
		return nil, ErrNoBroker
	}
	return seeds[0], nil
}

// leadingTo returns the endpoints whose address resolves to the given one. It overwrites all.
func leadingTo(ctx context.Context, all []*endpoint.Endpoint, to netip.AddrPort) []*endpoint.Endpoint {
	var resolving sync.WaitGroup
	for i, e := range all {
		resolving.Go(func() {
			if !dial.LeadsTo(ctx, e.Addr(), to) {
				all[i] = nil
			}
		})
	}
	resolving.Wait()
	return slices.DeleteFunc(all, func(e *endpoint.Endpoint) bool { return e == nil })
}
