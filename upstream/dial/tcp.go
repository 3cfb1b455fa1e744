package dial

import (
	"context"
	"net"
	"time"

	"github.com/oncegate/oncegate/internal/socket/names"
	"github.com/oncegate/oncegate/internal/socket/pool"
)

// hosts lets all connections to a broker share a lookup.
var hosts names.Dialer

// A lookup can take longer than a client waits for its first answer, and the client may pause just when it ends. So an attempt
// whose lookup is slow also opens a connection for the next one. The name may have moved since, so that attempt takes the
// connection only if its own lookup is slow, too.
var (
	lateConns    pool.Idle[net.Conn]
	lateAttempts = make(chan struct{}, 16) // one value for each that runs
)

const (
	slowLookup = 2 * time.Second  // a healthy name server is much quicker
	lateFor    = 15 * time.Second // outlasts the ten seconds that Kafka's clients pause at most
)

// takesLate is a key in the context of an attempt that may take one of lateConns.
type takesLate struct{}

// prepareTCP does the lookup for TCP, if it needs one, so that the caller can begin its timeout afterwards.
func prepareTCP(ctx context.Context, addr string) context.Context {
	if lateConns.Has(addr) && isLookupSlow(ctx, addr) {
		return context.WithValue(ctx, takesLate{}, true)
	}
	defer time.AfterFunc(slowLookup, func() { connectLate(addr) }).Stop()
	return hosts.Prepare(ctx, addr)
}

func isLookupSlow(ctx context.Context, addr string) bool {
	limited, cancel := context.WithTimeout(ctx, slowLookup)
	defer cancel()
	hosts.Prepare(limited, addr)
	return limited.Err() != nil && ctx.Err() == nil
}

// TCP connects to an address.
func TCP(ctx context.Context, addr string) (net.Conn, error) {
	if ctx.Value(takesLate{}) != nil {
		if conn, isThere := lateConns.Take(addr); isThere {
			return conn, nil
		}
	}
	return hosts.Dial(ctx, newTCPDialer(0), addr)
}

func connectLate(addr string) {
	select {
	case lateAttempts <- struct{}{}:
		defer func() { <-lateAttempts }()
	default:
		return
	}
	if conn, err := hosts.Dial(context.Background(), newTCPDialer(lateFor), addr); err == nil {
		lateConns.Put(addr, conn)
		time.AfterFunc(lateFor+time.Second, func() { lateConns.Expire(time.Now().Add(-lateFor)) })
	}
}

func newTCPDialer(timeout time.Duration) *net.Dialer {
	// If a broker disappears without closing the connection, that is noticed after half a minute.
	keepAlive := net.KeepAliveConfig{Enable: true, Idle: 15 * time.Second, Interval: 5 * time.Second, Count: 3}
	return &net.Dialer{Timeout: timeout, KeepAliveConfig: keepAlive}
}
