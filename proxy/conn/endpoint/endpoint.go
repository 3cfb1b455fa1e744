// Package endpoint connects to the brokers for clients, and holds what is known of each broker.
package endpoint

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"slices"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/internal/kafka/frame"
	"github.com/oncegate/oncegate/internal/kafka/versions"
	"github.com/oncegate/oncegate/internal/kafka/wire"
	"github.com/oncegate/oncegate/upstream"
	"github.com/oncegate/oncegate/upstream/dial"
)

// Endpoint is where a listener's connections lead: to one broker, or to any of the bootstrap
// addresses.
type Endpoint struct {
	Node      int32 // −1 for the bootstrap addresses
	SparePort int   // the listener's port if IsSpare, or else 0
	// Pinned is set if a redirected client has connected to a bootstrap address. It holds the IP address
	// and port that the client chose.
	Pinned                netip.AddrPort
	Unreachable           atomic.Bool // the last attempt to connect failed, and that was logged
	Versions              atomic.Pointer[Versions]
	InitProducerIDBreaker Breaker
	// Asking is a semaphore. It limits how many sessions ask for the producers of partitions at the same
	// time. The responses can be large, and after Oncegate starts, all sessions ask at once.
	Asking chan struct{}

	kafka      *Kafka
	addr       atomic.Pointer[string]
	generation atomic.Uint32
	open       atomic.Int32  // sessions that are connected to it
	first      atomic.Uint32 // index of the bootstrap address that worked last
	isSlow     atomic.Bool   // the last new connection has taken long; see standby.go
}

// IsSpare reports whether the listener is a spare one. Such a listener has a port from the brokers' range, but leads to the
// bootstrap addresses, since no broker is known yet; see listen/spare.go.
func (e *Endpoint) IsSpare() bool { return e.SparePort != 0 }

// Versions holds the versions of each request that a broker accepts.
type Versions struct {
	Generation uint32 // the value of Endpoint.Generation when the broker was asked
	Offered    versions.Offered
}

// NoteVersions records the broker's ApiVersions response, and returns the versions in it. generation is the
// value of Generation when the request was sent.
func (e *Endpoint) NoteVersions(generation uint32, resp *kmsg.ApiVersionsResponse) *Versions {
	known := &Versions{Generation: generation, Offered: versions.In(resp)}
	e.Versions.Store(known)
	return known
}

// Offered returns what the broker has offered when it was last asked.
func (e *Endpoint) Offered() versions.Offered {
	if known := e.Versions.Load(); known != nil {
		return known.Offered
	}
	return nil
}

// generations counts up for all endpoints, so that no two of them ever return the same Generation.
var generations atomic.Uint32

// New returns the endpoint of a broker. For the bootstrap addresses, node is −1.
func New(k *Kafka, node int32, addr string) *Endpoint {
	e := &Endpoint{kafka: k, Node: node, Asking: make(chan struct{}, 4)}
	e.Move(addr)
	return e
}

// Addr returns the broker's address.
func (e *Endpoint) Addr() string { return *e.addr.Load() }

// Move gives the broker another address.
func (e *Endpoint) Move(addr string) {
	e.addr.Store(&addr)
	e.NewGeneration()
}

// Generation returns a number that changes whenever the broker may have other logs than before. That is the
// case when a connection to it breaks, since it may have restarted. The core dedup calls this number Leader.
func (e *Endpoint) Generation() uint32 { return e.generation.Load() }

// NewGeneration changes Generation, because the broker's logs may have changed.
func (e *Endpoint) NewGeneration() { e.generation.Store(generations.Add(1)) }

// Connected counts a session's connection, until Disconnected. The first connection changes Generation:
// while there was none, the broker may have restarted unnoticed, with other logs.
func (e *Endpoint) Connected() {
	e.Unreachable.Store(false)
	open := e.open.Add(1)
	if open == 1 {
		e.NewGeneration()
	}
}

// Disconnected undoes Connected.
func (e *Endpoint) Disconnected() { e.open.Add(-1) }

// Connections returns how many sessions are connected to the broker.
func (e *Endpoint) Connections() int { return int(e.open.Load()) }

func (e *Endpoint) String() string {
	if e.Node < 0 {
		return "bootstrap"
	}
	return fmt.Sprintf("%d at %s", e.Node, e.Addr())
}

// Dial connects to the broker. ends is the time when the connection's SASL session expires, or zero if
// it never does.
func (e *Endpoint) Dial(ctx context.Context) (conn net.Conn, ends time.Time, err error) {
	return e.DialAhead(ctx, nil)
}

// DialAhead calls Dial, and writes some requests without waiting for the cluster id. That saves a round trip. The
// requests must be harmless, since several brokers may get them, also of another cluster.
func (e *Endpoint) DialAhead(ctx context.Context, requests []byte) (conn net.Conn, ends time.Time, err error) {
	connect := func(ctx context.Context, addr string) (net.Conn, error) {
		conn, err := e.dialAddr(ctx, addr, requests)
		if err != nil && ctx.Err() == nil {
			e.kafka.OnFailure(addr)
		}
		return conn, err
	}
	switch addr := e.Addr(); {
	case e.Node >= 0:
		conn, err = connect(ctx, addr)
	case e.Pinned.IsValid():
		conn, err = connect(dial.Pin(ctx, addr, e.Pinned), addr)
	default:
		conn, err = e.dialAny(ctx, connect)
	}
	if ctx.Err() == nil {
		e.kafka.NoteDial(err)
	}
	if err != nil {
		return nil, ends, err
	}
	if limited, ok := conn.(*dial.Session); ok {
		return limited.Conn, limited.Ends, nil
	}
	return conn, ends, nil
}

// dialAddr connects to an address and asks for the cluster id. If clients log in to the brokers
// themselves, Oncegate can't ask.
func (e *Endpoint) dialAddr(ctx context.Context, addr string, requests []byte) (net.Conn, error) {
	if standby := e.kafka.standbys.take(addr); standby != nil {
		if conn, err := e.greet(ctx, standby, addr, requests); err == nil { // the broker may have closed it
			return conn, nil
		}
	}
	conn, err := e.dialNew(ctx, addr)
	if err != nil {
		return nil, err
	}
	return e.greet(ctx, conn, addr, requests)
}

// greet does the work of dialAddr on an open connection.
func (e *Endpoint) greet(ctx context.Context, conn net.Conn, addr string, requests []byte) (net.Conn, error) {
	e.kafka.Cluster.Reached(addr)
	e.kafka.OnUse(addr)
	ahead := &followed{Conn: conn, rest: requests}
	if !e.kafka.Cluster.LacksLogin() {
		id, err := e.kafka.Dialer.ClusterID(ctx, ahead)
		if err != nil {
			conn.Close()
			if len(requests) == 0 || !ahead.wasClosed {
				return nil, err
			}
			// One of the requests may be the cause. Then its client must see how the broker ends the connection.
			conn, err = e.dialAddr(ctx, addr, nil)
			if err != nil {
				return nil, err
			}
			ahead.rest = requests
		} else {
			e.kafka.NoteCluster(id)
		}
	}
	if len(ahead.rest) > 0 {
		if _, err := conn.Write(ahead.rest); err != nil {
			conn.Close()
			return nil, err
		}
	}
	return conn, nil
}

// followed is a connection whose Metadata request is followed by further bytes. ApiVersions may come before it.
type followed struct {
	net.Conn
	rest      []byte
	wasClosed bool // by the broker
}

func (c *followed) Write(b []byte) (int, error) {
	if h, _ := wire.ParseRequestHeader(b[frame.LengthPrefix:]); h.Key != int16(kmsg.Metadata) {
		return c.Conn.Write(b)
	}
	n, err := c.Conn.Write(slices.Concat(b, c.rest))
	c.rest = nil
	return min(n, len(b)), err
}

func (c *followed) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	c.wasClosed = err != nil && !errors.Is(err, os.ErrDeadlineExceeded)
	return n, err
}

// slowBootstrap is how long the bootstrap addresses are tried alone. They come first, since they say which cluster is meant.
const slowBootstrap = 2 * time.Second

// dialAny connects to a bootstrap address. If these fail or are slow, it also tries the other known brokers.
func (e *Endpoint) dialAny(ctx context.Context, connect func(context.Context, string) (net.Conn, error)) (net.Conn, error) {
	const bootstrap = ""
	all := []string{bootstrap}
	for _, b := range e.kafka.Cluster.Brokers() {
		if !slices.Contains(e.kafka.Bootstrap, b.Addr) {
			all = append(all, b.Addr)
		}
	}
	ctx, giveUp := context.WithCancel(ctx)
	defer giveUp()
	headStart, endHeadStart := context.WithTimeout(ctx, slowBootstrap)
	defer endHeadStart()
	var failure error
	conn, _, err := upstream.First(ctx, all, 0, func(ctx context.Context, addr string) (conn net.Conn, err error) {
		if addr == bootstrap {
			conn, failure = e.dialBootstrap(ctx, connect)
			if errors.Is(failure, dial.ErrOncegate) { // a wrong setting must show
				giveUp()
			}
			if failure != nil {
				endHeadStart()
			}
			return conn, failure
		}
		select {
		case <-headStart.Done():
			return connect(ctx, addr)
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	})
	if err != nil {
		return nil, failure
	}
	return conn, nil
}

// dialBootstrap connects to the first bootstrap address that answers. It begins with the one that worked last time.
func (e *Endpoint) dialBootstrap(ctx context.Context, connect func(context.Context, string) (net.Conn, error)) (net.Conn, error) {
	conn, n, err := upstream.First(ctx, e.kafka.Bootstrap, int(e.first.Load()), connect)
	if err == nil {
		e.first.Store(uint32(n))
	}
	return conn, err
}
