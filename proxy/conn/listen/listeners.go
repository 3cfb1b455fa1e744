// Package listen opens the ports that clients connect to: the bootstrap port, and one for each broker.
// It writes their addresses into the brokers' responses.
package listen

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"github.com/oncegate/oncegate/dedup"
	"github.com/oncegate/oncegate/internal/report/notice"
	"github.com/oncegate/oncegate/proxy/conn/endpoint"
	"github.com/oncegate/oncegate/proxy/conn/liveness"
	"github.com/oncegate/oncegate/proxy/step/clock"
	"github.com/oncegate/oncegate/upstream"
)

// Config says where to listen. The settings are those of proxy.Config.
type Config struct {
	Listen, AdvertisedHost  string
	BrokerBase, BrokerCount int
	Redirected              bool
	GiveUp                  time.Duration
	Network                 func(addr string) (net.Listener, error)
	Jitter                  func(time.Duration) time.Duration

	Kafka *endpoint.Kafka
	Clock *clock.Clock
	Log   *zap.Logger
	// Serve takes a new connection, and must not block. Links are numbered in the order in which
	// clients have connected.
	Serve func(net.Conn, *endpoint.Endpoint, dedup.Link)
}

// Listeners holds the bootstrap listener and one listener for each broker.
//
// A broker's port follows from its node id (ports.go). The broker keeps the port if it restarts or gets another
// address.
type Listeners struct {
	cfg        Config
	links      atomic.Uint64 // the number of the newest connection
	host       string        // the host to listen on
	advertised string
	bootstrap  net.Listener
	ipv6       net.Listener // see listenOnIPv6; may be nil
	stale      staleMetadata
	monitor    *liveness.Monitor // nil if all ports always accept; see refusal.go

	mu        sync.Mutex
	byNode    map[int32]*brokerListener
	openPorts map[int]*openPort                     // by port
	owners    map[int]int32                         // by port: the node id of the broker that had it last
	routes    map[netip.AddrPort]*endpoint.Endpoint // see Route; nil after a change of the brokers
	sweeper   *time.Timer                           // nil if nothing lingers
	reopener  *time.Timer                           // nil unless a port has failed to accept again
	listed    bool                                  // a list of all brokers has arrived
	closed    bool
	// See RememberPorts.
	file      string
	remembers bool // owners has all ports that clients may know from the previous process
}

type brokerListener struct {
	endpoint *endpoint.Endpoint
	port     int          // 0 if it has none
	listener net.Listener // nil while the port can't be bound
	gone     time.Time    // when it disappeared from Kafka's metadata; zero while it is listed
	logged   bool         // a problem with this port was logged
}

// New opens the bootstrap listener. No client is accepted before Start.
func New(cfg Config) (*Listeners, error) {
	host, _, err := net.SplitHostPort(cfg.Listen)
	if err != nil {
		return nil, fmt.Errorf("LISTEN_ADDRESS=%q is not host:port: %w", cfg.Listen, err)
	}
	l := &Listeners{
		cfg:        cfg,
		host:       host,
		advertised: cfg.AdvertisedHost,
		byNode:     make(map[int32]*brokerListener),
		openPorts:  make(map[int]*openPort),
		owners:     make(map[int]int32),
	}
	if l.advertised == "" {
		l.advertised = host
	}
	l.bootstrap, err = l.cfg.Network(l.cfg.Listen)
	if err != nil {
		return nil, fmt.Errorf("can't listen on LISTEN_ADDRESS=%s: %w; free the port, or set LISTEN_ADDRESS to another", l.cfg.Listen, err)
	}
	if l.cfg.Redirected {
		if err := l.listenOnIPv6(); err != nil {
			l.Close()
			return nil, err
		}
	}
	l.watchBrokers()
	return l, nil
}

// Start accepts clients at the bootstrap address.
func (l *Listeners) Start() {
	bootstrap := endpoint.New(l.cfg.Kafka, -1, "")
	e := func() *endpoint.Endpoint { return bootstrap }
	go l.accept(l.bootstrap, e)
	if l.ipv6 != nil {
		go l.accept(l.ipv6, e)
	}
}

// Addr returns the address of the bootstrap listener.
func (l *Listeners) Addr() net.Addr { return l.bootstrap.Addr() }

// Bootstrap returns the address that clients use as bootstrap server.
func (l *Listeners) Bootstrap() string {
	_, port, _ := net.SplitHostPort(l.Addr().String())
	return net.JoinHostPort(l.advertised, port)
}

// Update sets the list of all brokers. An empty list means that Oncegate may not fetch metadata, and
// has to learn the brokers from responses to clients.
func (l *Listeners) Update(brokers []upstream.Broker) { l.update(brokers) }

// update does the work of Update. It reports whether a broker has come or gone.
func (l *Listeners) update(brokers []upstream.Broker) (changed bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(brokers) == 0 {
		l.openSpares()
		return false
	}
	named := make(map[int32]bool, len(brokers))
	for _, b := range brokers {
		named[b.ID] = true
		if l.recordBroker(b.ID, b.Addr) {
			changed = true
		}
	}
	for id, b := range l.byNode {
		if !named[id] && b.gone.IsZero() {
			b.gone = time.Now()
			changed = true
		}
	}
	if !l.listed && !l.closed {
		l.listed = true
		l.openPreviousPorts()
		defer l.closeSpares()
	}
	if changed {
		l.assign()
	}
	return changed
}

// Advertise returns the host and port that clients get instead of the broker's address.
func (l *Listeners) Advertise(node int32, host string, port int32) (string, int32) {
	return l.advertised, int32(l.ensure(node, joinHostPort(host, port)))
}

func joinHostPort(host string, port int32) string {
	return net.JoinHostPort(host, strconv.Itoa(int(port)))
}

// ensure gives a broker from Kafka's metadata a listener, if it has none. It returns the port.
func (l *Listeners) ensure(node int32, addr string) (port int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.recordBroker(node, addr) {
		l.assign()
	} else {
		l.bind(l.byNode[node])
	}
	return l.byNode[node].port
}

// recordBroker records a broker's address. It reports whether the broker is new, or has come back. The
// caller holds mu.
func (l *Listeners) recordBroker(node int32, addr string) bool {
	b := l.byNode[node]
	if b == nil {
		l.byNode[node] = &brokerListener{endpoint: endpoint.New(l.cfg.Kafka, node, addr)}
		l.routes = nil
		return true
	}
	if before := b.endpoint.Addr(); before != addr {
		l.cfg.Log.Info("a broker has a new address", zap.Int32("broker", node), zap.String("address", addr), zap.String("before", before))
		b.endpoint.Move(addr)
		l.routes = nil
		l.followBrokers()
	}
	back := !b.gone.IsZero()
	b.gone = time.Time{}
	return back
}

// Unbound returns an error that names the current brokers without a listener. all reports whether no
// broker has one. Unbound first tries to open their ports again. Otherwise a client's request would
// cause that, but no client connects to an Oncegate that is not ready.
func (l *Listeners) Unbound() (all bool, err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	var nodes []int32
	current := l.current()
	for _, node := range current {
		b := l.byNode[node]
		l.bind(b)
		if b.listener == nil {
			nodes = append(nodes, node)
		}
	}
	if len(nodes) == 0 {
		return false, nil
	}
	return len(nodes) == len(current), fmt.Errorf("brokers without a listener: %v; the log says why", nodes)
}

func (l *Listeners) accept(listener net.Listener, target func() *endpoint.Endpoint) {
	for {
		conn, err := listener.Accept()
		switch {
		case err == nil:
			e := target()
			l.cfg.Kafka.OnUse(e.Addr()) // some clients connect long before their first request
			l.cfg.Serve(conn, e, dedup.Link(l.links.Add(1)))
		case errors.Is(err, net.ErrClosed):
			return
		default:
			// The usual cause is too many open files, which is temporary.
			notice.AcceptFailed.Log(l.cfg.Log, zap.Error(err))
			time.Sleep(50 * time.Millisecond)
		}
	}
}

// Own reports whether Oncegate itself listens on an address.
func (l *Listeners) Own(addr net.Addr) bool {
	to, ok := addr.(*net.TCPAddr)
	if !ok {
		return false
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if isAt(l.bootstrap, to) || l.ipv6 != nil && isAt(l.ipv6, to) {
		return true
	}
	d := l.openPorts[to.Port]
	return d != nil && isAt(d.listener, to)
}

// isAt reports whether a listener accepts connections to an address of this machine.
func isAt(l net.Listener, to *net.TCPAddr) bool {
	at, ok := l.Addr().(*net.TCPAddr)
	if !ok || at.Port != to.Port {
		return false
	}
	if !at.IP.IsUnspecified() {
		return at.IP.Equal(to.IP)
	}
	addrs, err := net.InterfaceAddrs()
	if err != nil {
		return false
	}
	return slices.ContainsFunc(addrs, func(a net.Addr) bool {
		ours, ok := a.(*net.IPNet)
		return ok && ours.IP.Equal(to.IP)
	})
}

// Close closes all listeners. Their connections stay open.
func (l *Listeners) Close() {
	if l.monitor != nil {
		l.monitor.Close() // without mu, which its watches may wait for
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.closed = true
	if l.sweeper != nil {
		l.sweeper.Stop()
	}
	l.bootstrap.Close()
	if l.ipv6 != nil {
		l.ipv6.Close()
	}
	for _, d := range l.openPorts {
		d.listener.Close()
	}
}
