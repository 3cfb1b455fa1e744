package proxy

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"sync"
	"time"

	"go.uber.org/zap"

	"github.com/oncegate/oncegate/dedup"
	"github.com/oncegate/oncegate/upstream"
)

// listeners holds the bootstrap listener and one listener for each broker.
//
// A broker's port is BrokerBase + its node id if that lies in the range, else the highest free
// port. The broker keeps it as long as the proxy runs, even if it restarts or gets another
// address. If its node id lies in the range, it also has the same port after a restart of
// Oncegate.
type listeners struct {
	proxy      *Proxy
	host       string // the host to listen on
	advertised string
	bootstrap  net.Listener
	ipv6       net.Listener // see listenOnIPv6; may be nil

	mu     sync.Mutex
	byNode map[int32]*brokerListener
	ports  map[int]int32                // port → node id
	routes map[netip.AddrPort]*endpoint // see route; nil after a change of the brokers
	spares map[int]net.Listener         // by port; see spare.go
	closed bool
}

type brokerListener struct {
	endpoint *endpoint
	port     int
	listener net.Listener // nil while the port can't be bound
	trouble  sync.Once    // logs a problem with the port only once, though clients ask again and again
}

func newListeners(p *Proxy) (*listeners, error) {
	host, _, err := net.SplitHostPort(p.cfg.Listen)
	if err != nil {
		return nil, fmt.Errorf("LISTEN_ADDRESS=%q is not host:port: %w", p.cfg.Listen, err)
	}
	l := &listeners{
		proxy: p, host: host, advertised: p.cfg.AdvertisedHost,
		byNode: make(map[int32]*brokerListener), ports: make(map[int]int32),
	}
	if l.advertised == "" {
		l.advertised = host
	}
	if l.bootstrap, err = p.cfg.Network(p.cfg.Listen); err != nil {
		return nil, fmt.Errorf("can't listen on LISTEN_ADDRESS=%s: %w; free the port, or set LISTEN_ADDRESS to another", p.cfg.Listen, err)
	}
	if p.cfg.Redirected {
		if err := l.listenOnIPv6(); err != nil {
			l.close()
			return nil, err
		}
	}
	return l, nil
}

// start accepts clients at the bootstrap address.
func (l *listeners) start() {
	e := newEndpoint(l.proxy, -1, "")
	go l.accept(l.bootstrap, e)
	if l.ipv6 != nil {
		go l.accept(l.ipv6, e)
	}
}

// Addr returns the address of the bootstrap listener.
func (p *Proxy) Addr() net.Addr { return p.listeners.bootstrap.Addr() }

// Bootstrap returns the address that clients use as bootstrap server.
func (p *Proxy) Bootstrap() string {
	_, port, _ := net.SplitHostPort(p.Addr().String())
	return net.JoinHostPort(p.listeners.advertised, port)
}

// Unbound returns an error that names the brokers that clients can't reach because they have
// no listener. It returns nil if there are none.
func (p *Proxy) Unbound() error { return p.listeners.unbound() }

// update makes sure that each of these brokers has a listener. A broker that is gone keeps its
// own: it may come back. An empty list means that only clients can ask for the brokers.
func (l *listeners) update(brokers []upstream.Broker) {
	if len(brokers) == 0 {
		l.openSpares()
		return
	}
	for _, b := range brokers {
		l.ensure(b.ID, b.Addr)
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.closeSpares()
}

// advertise returns the host and port that clients are told in place of a broker's own.
func (l *listeners) advertise(node int32, host string, port int32) (string, int32) {
	b := l.ensure(node, joinHostPort(host, port))
	return l.advertised, int32(b.port)
}

func joinHostPort(host string, port int32) string {
	return net.JoinHostPort(host, strconv.Itoa(int(port)))
}

// ensure returns the listener of a broker. It creates the listener if there is none, and
// points it to addr.
func (l *listeners) ensure(node int32, addr string) *brokerListener {
	l.mu.Lock()
	defer l.mu.Unlock()
	b := l.byNode[node]
	if b == nil {
		b = &brokerListener{endpoint: newEndpoint(l.proxy, node, addr), port: l.portFor(node)}
		l.byNode[node] = b
		l.ports[b.port] = node
		l.routes = nil
	} else if *b.endpoint.addr.Load() != addr {
		l.proxy.log.Info("a broker has a new address", zap.Int32("broker", node), zap.String("address", addr), zap.String("before", *b.endpoint.addr.Load()))
		b.endpoint.addr.Store(&addr)
		b.endpoint.leadershipDoubtful()
		l.routes = nil
	}
	if b.listener == nil && !l.closed {
		l.bind(b)
	}
	return b
}

// portFor chooses the port of a new broker, or returns 0 if the range is used up; mu is held.
func (l *listeners) portFor(node int32) int {
	base, count := l.proxy.cfg.BrokerBase, l.proxy.cfg.BrokerCount
	if port := base + int(node); node >= 0 && int(node) < count {
		if _, taken := l.ports[port]; !taken {
			return port
		}
	}
	for port := base + count - 1; port >= base; port-- {
		if _, taken := l.ports[port]; !taken {
			return port
		}
	}
	return 0
}

// bind listens on the broker's port; mu is held.
func (l *listeners) bind(b *brokerListener) {
	node := b.endpoint.node
	if b.port == 0 {
		b.trouble.Do(func() {
			l.proxy.log.Error("no port is left for a broker: raise BROKER_LISTEN_COUNT", zap.Int32("broker", node), zap.Int("BROKER_LISTEN_COUNT", l.proxy.cfg.BrokerCount))
		})
		return
	}
	if spare := l.spares[b.port]; spare != nil {
		spare.Close()
		delete(l.spares, b.port)
	}
	addr := net.JoinHostPort(l.host, strconv.Itoa(b.port))
	listener, err := l.proxy.cfg.Network(addr)
	if err != nil {
		b.trouble.Do(func() {
			l.proxy.log.Error("can't listen on a broker's port, so clients can't reach that broker: free the port, or set BROKER_LISTEN_BASE to a free range", zap.Int32("broker", node), zap.String("address", addr), zap.Error(err))
		})
		return
	}
	l.proxy.log.Info("listening for a broker", zap.Int32("broker", node), zap.String("address", addr), zap.String("upstream", *b.endpoint.addr.Load()))
	b.listener = listener
	go l.accept(listener, b.endpoint)
}

// unbound returns an error that names the brokers without a listener, nil if all have one.
func (l *listeners) unbound() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	var nodes []int32
	for node, b := range l.byNode {
		if b.listener == nil {
			nodes = append(nodes, node)
		}
	}
	if len(nodes) == 0 {
		return nil
	}
	slices.Sort(nodes)
	return fmt.Errorf("brokers without a listener: %v; the log says why", nodes)
}

func (l *listeners) accept(listener net.Listener, e *endpoint) {
	for {
		conn, err := listener.Accept()
		switch {
		case err == nil:
			// The link is numbered here, so that links are in the order in which clients
			// connected.
			l.proxy.writers.Arrives()
			go l.proxy.welcome(conn, e, dedup.Link(l.proxy.nextLink.Add(1)))
		case errors.Is(err, net.ErrClosed):
			return
		default:
			// The usual cause is too many open files, which passes.
			l.proxy.log.Warn("can't accept a client connection; trying again", zap.Error(err))
			time.Sleep(50 * time.Millisecond)
		}
	}
}

// own reports whether Oncegate itself listens on an address.
func (l *listeners) own(addr net.Addr) bool {
	to, ok := addr.(*net.TCPAddr)
	if !ok {
		return false
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if isAt(l.bootstrap, to) || l.ipv6 != nil && isAt(l.ipv6, to) {
		return true
	}
	for _, b := range l.byNode {
		if b.listener != nil && isAt(b.listener, to) {
			return true
		}
	}
	spare := l.spares[to.Port]
	return spare != nil && isAt(spare, to)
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

func (l *listeners) close() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.closed = true
	l.closeSpares()
	l.bootstrap.Close()
	if l.ipv6 != nil {
		l.ipv6.Close()
	}
	for _, b := range l.byNode {
		if b.listener != nil {
			b.listener.Close()
		}
	}
}
