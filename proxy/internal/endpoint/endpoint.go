// Package endpoint connects to the brokers for clients, and holds what is known of each broker.
package endpoint

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/upstream"
)

// Endpoint is where a listener's connections lead: to one broker, or to any of the bootstrap
// addresses.
type Endpoint struct {
	Node  int32 // −1 for the bootstrap addresses
	Spare int   // the port, if the listener is a spare one
	// Pinned is set if the address is a bootstrap address, of which a redirected client has chosen
	// this IP address.
	Pinned                netip.AddrPort
	Away                  atomic.Bool // it could not be reached the last time, and the log says so
	Versions              atomic.Pointer[Versions]
	InitProducerIDBreaker Breaker
	// Asking has room for the sessions that ask for the producers of partitions at the same time.
	// The answers can be large, and after a start of Oncegate all sessions ask at once.
	Asking chan struct{}

	kafka  *Kafka
	pulse  pulse
	addr   atomic.Pointer[string]
	leader atomic.Uint32
	open   atomic.Int32  // sessions that are connected to it
	first  atomic.Uint32 // index of the bootstrap address that worked last
}

// Versions holds the newest version of each request that a broker accepts.
type Versions struct {
	Leader uint32 // the endpoint's Leader when it was asked
	Newest map[kmsg.Key]int16
	All    []kmsg.ApiVersionsResponseApiKey
}

// NoteVersions records the broker's answer to ApiVersions, and returns it. leader is as in Versions.
func (e *Endpoint) NoteVersions(leader uint32, resp *kmsg.ApiVersionsResponse) *Versions {
	known := &Versions{Leader: leader, Newest: make(map[kmsg.Key]int16), All: slices.Clone(resp.ApiKeys)}
	for _, k := range resp.ApiKeys {
		known.Newest[kmsg.Key(k.ApiKey)] = k.MaxVersion
	}
	e.Versions.Store(known)
	return known
}

// leaderships counts up for all endpoints, so that no two ever have the same leader.
var leaderships atomic.Uint32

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
	e.LeadershipDoubtful()
}

// Leader is a number for what the broker's log is known to hold. It changes when a connection to
// the broker breaks, since the broker may come back with another log.
func (e *Endpoint) Leader() uint32 { return e.leader.Load() }

// LeadershipDoubtful changes Leader.
func (e *Endpoint) LeadershipDoubtful() { e.leader.Store(leaderships.Add(1)) }

// Connected counts a session's connection, until Disconnected. While there is no connection,
// nobody notices that a broker restarts, and it may come back with another log.
func (e *Endpoint) Connected() {
	e.Away.Store(false)
	if e.open.Add(1) == 1 {
		e.LeadershipDoubtful()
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

// Dial connects to the broker. ends is the time when the broker will end the connection's
// authentication, or zero if it won't.
func (e *Endpoint) Dial(ctx context.Context) (conn net.Conn, ends time.Time, err error) {
	switch addr := e.Addr(); {
	case e.Node >= 0:
		conn, err = e.reach(ctx, addr)
	case e.Pinned.IsValid():
		conn, err = e.reach(upstream.Pin(ctx, addr, e.Pinned), addr)
	default:
		conn, err = e.reachAny(ctx, e.kafka.Bootstrap)
	}
	if ctx.Err() == nil {
		e.kafka.noteReached(err)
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
func (e *Endpoint) reach(ctx context.Context, addr string) (net.Conn, error) {
	conn, err := e.kafka.Dialer.Dial(ctx, addr)
	if err != nil {
		return nil, err
	}
	e.kafka.Cluster.Reached(addr)
	if e.kafka.Cluster.Guarded() {
		return conn, nil
	}
	id, err := e.kafka.Dialer.ClusterID(ctx, conn)
	if err != nil {
		conn.Close()
		return nil, err
	}
	e.kafka.NoteCluster(id)
	return conn, nil
}

// reachAny connects to the first address that answers. It begins with the one that worked last
// time.
func (e *Endpoint) reachAny(ctx context.Context, all []string) (net.Conn, error) {
	conn, n, err := upstream.First(ctx, all, int(e.first.Load()), e.reach)
	if err == nil {
		e.first.Store(uint32(n))
	}
	return conn, err
}
