package proxy

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
	"go.uber.org/zap"

	"github.com/oncegate/oncegate/proxy/topics"
	"github.com/oncegate/oncegate/upstream"
)

// endpoint is where a listener's connections lead: to one broker, or to any of the bootstrap
// addresses.
type endpoint struct {
	proxy *Proxy
	node  int32 // −1 for the bootstrap addresses
	addr  atomic.Pointer[string]
	spare int // the port, if the listener is a spare one; see spare.go
	// pinned is set if addr is a bootstrap address, of which a redirected client has chosen this IP
	// address.
	pinned netip.AddrPort
	// leader is a number for what the broker's log is known to hold. It changes when a
	// connection to the broker breaks, since the broker may come back with another log.
	leader   atomic.Uint32
	versions atomic.Pointer[versions]
	open     atomic.Int32  // sessions that are connected to it
	first    atomic.Uint32 // index of the bootstrap address that worked last
	away     atomic.Bool   // it could not be reached the last time, and the log says so
	mute     mute
	// asking has room for the sessions that ask for the producers of partitions at the same time.
	// The answers can be large, and after a start of Oncegate all sessions ask at once.
	asking chan struct{}
}

// versions holds the newest version of each request that a broker accepts.
type versions struct {
	leader uint32 // the endpoint's leader when it was asked
	newest map[kmsg.Key]int16
}

// leaderships counts up for all endpoints, so that no two ever have the same leader.
var leaderships atomic.Uint32

func newEndpoint(p *Proxy, node int32, addr string) *endpoint {
	e := &endpoint{proxy: p, node: node, asking: make(chan struct{}, 4)}
	e.addr.Store(&addr)
	e.leadershipDoubtful()
	return e
}

func (e *endpoint) leadershipDoubtful() { e.leader.Store(leaderships.Add(1)) }

// connected counts a session's connection, until disconnected. While there is no connection,
// nobody notices that a broker restarts, and it may come back with another log.
func (e *endpoint) connected() {
	e.away.Store(false)
	if e.open.Add(1) == 1 {
		e.leadershipDoubtful()
	}
}

func (e *endpoint) disconnected() { e.open.Add(-1) }

func (e *endpoint) String() string {
	if e.node < 0 {
		return "bootstrap"
	}
	return fmt.Sprintf("%d at %s", e.node, *e.addr.Load())
}

// dial connects to the broker. ends is the time when the broker will end the connection's
// authentication, or zero if it won't.
func (e *endpoint) dial(ctx context.Context) (conn net.Conn, ends time.Time, err error) {
	switch addr := *e.addr.Load(); {
	case e.node >= 0:
		conn, err = e.reach(ctx, addr)
	case e.pinned.IsValid():
		conn, err = e.reach(upstream.Pin(ctx, addr, e.pinned), addr)
	default:
		conn, err = e.reachAny(ctx, e.proxy.cfg.Bootstrap)
	}
	if ctx.Err() == nil {
		e.proxy.noteReached(err)
	}
	if err != nil {
		return nil, ends, err
	}
	if limited, ok := conn.(*upstream.Session); ok {
		return limited.Conn, limited.Ends, nil
	}
	return conn, ends, nil
}

// reach connects to an address and asks which cluster it belongs to. If clients log in to the
// brokers themselves, Oncegate can't ask.
func (e *endpoint) reach(ctx context.Context, addr string) (net.Conn, error) {
	conn, err := e.proxy.cfg.Dialer.Dial(ctx, addr)
	if err != nil {
		return nil, err
	}
	e.proxy.cfg.Cluster.Reached(addr)
	if e.proxy.cfg.Cluster.Guarded() {
		return conn, nil
	}
	id, err := e.proxy.cfg.Dialer.ClusterID(ctx, conn)
	if err != nil {
		conn.Close()
		return nil, err
	}
	e.proxy.noteCluster(id)
	return conn, nil
}

// reachAny connects to the first address that answers. It begins with the one that worked last
// time.
func (e *endpoint) reachAny(ctx context.Context, all []string) (net.Conn, error) {
	conn, n, err := upstream.First(ctx, all, int(e.first.Load()), e.reach)
	if err == nil {
		e.first.Store(uint32(n))
	}
	return conn, err
}

// reached is the outcome of the last attempt to connect a client to a broker.
type reached struct {
	since time.Time // the first failure after the last success
	err   error     // nil after a success
}

// noteReached records the outcome of an attempt to connect a client.
func (p *Proxy) noteReached(err error) {
	p.reachedMu.Lock()
	defer p.reachedMu.Unlock()
	if err != nil && p.reached.err == nil {
		p.reached.since = time.Now()
	}
	p.reached.err = err
}

// Unreachable returns how long no client could be connected to a broker, and the error. It
// returns zero and nil if the last attempt succeeded, or if there was none.
func (p *Proxy) Unreachable() (time.Duration, error) {
	p.reachedMu.Lock()
	defer p.reachedMu.Unlock()
	if p.reached.err == nil {
		return 0, nil
	}
	return time.Since(p.reached.since), p.reached.err
}

// noteCluster is called with the id of the cluster that the upstream addresses lead to.
// Producer ids, topics and windows belong to one cluster.
func (p *Proxy) noteCluster(id string) {
	before := p.topics.Load()
	if before.BelongTo(id) {
		return
	}
	next := topics.New()
	next.BelongTo(id)
	p.cfg.Cluster.Move(id)
	if p.topics.CompareAndSwap(before, next) {
		p.log.Warn("the addresses in UPSTREAM_BROKERS now lead to another cluster; nothing that is known of the previous one is used there", zap.String("cluster_id", id), zap.String("before", before.ClusterID()))
	}
}
