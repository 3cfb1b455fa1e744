package upstream

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/internal/kafka/versions"
	"github.com/oncegate/oncegate/internal/socket/pool"
	"github.com/oncegate/oncegate/upstream/dial"
)

// link is one of Oncegate's own connections to a broker. Only one goroutine uses it at a time.
type link struct {
	conn    net.Conn
	addr    string
	cfg     *Config
	offered versions.Offered
	until   time.Time // when its login is about to end; zero for never
	cluster *string   // the id of the broker's cluster; nil before the first response
	forget  func()    // see Cluster.OnConnect
}

// ask sends a request in a version that the broker offers.
func (l *link) ask(ctx context.Context, clientID string, req kmsg.Request) (kmsg.Response, error) {
	req, err := l.offered.Fit(req)
	if err != nil {
		return nil, err
	}
	return dial.RoundTrip(ctx, l.conn, clientID, req)
}

// Close closes the connection. Any goroutine may call it.
func (l *link) Close() error {
	l.forget()
	return l.conn.Close()
}

// loginEnds records when the broker will end the link's login, zero for never. The link logs in
// again after three quarters of that time.
func (l *link) loginEnds(at time.Time) {
	l.until = at
	if !at.IsZero() {
		l.until = at.Add(-time.Until(at) / 4)
	}
}

// stayLoggedIn logs in again if the login is about to end.
func (l *link) stayLoggedIn(ctx context.Context, d *Dialer) error {
	if l.until.IsZero() || time.Now().Before(l.until) {
		return nil
	}
	ends, err := d.direct.LogInAgain(ctx, l.conn, l.addr)
	l.loginEnds(ends)
	return err
}

// metadata sends a Metadata request of version 4 or later.
func (l *link) metadata(ctx context.Context, req *kmsg.MetadataRequest) (*kmsg.MetadataResponse, error) {
	resp, err := l.ask(ctx, l.cfg.ClientID, req)
	if err != nil {
		return nil, err
	}
	r := resp.(*kmsg.MetadataResponse)
	l.cluster = r.ClusterID
	return r, nil
}

// belongsTo returns an error unless the broker belongs to the cluster with this id. "" matches any.
func (l *link) belongsTo(ctx context.Context, wanted string) error {
	if wanted == "" {
		return nil
	}
	if l.cluster == nil {
		if _, err := l.metadata(ctx, aboutNoTopic()); err != nil {
			return err
		}
	}
	if l.cluster == nil {
		l.cluster = new(string)
	}
	if *l.cluster != wanted {
		return otherCluster(l.addr, *l.cluster, wanted)
	}
	return nil
}

// maxLinks is how many links lead to one address at the same time. Further requests wait.
const maxLinks = 4

// links holds the idle links, and counts those in use.
type links struct {
	idle pool.Idle[*link]

	mu       sync.Mutex
	inUse    map[string]chan struct{} // by address; has an element for each link in use
	lastAddr string                   // the address that has answered last
}

// enter waits until a request may go to addr. The caller must call leave.
func (ls *links) enter(ctx context.Context, addr string) (leave func(), err error) {
	ls.mu.Lock()
	inUse := ls.inUse[addr]
	if inUse == nil {
		inUse = make(chan struct{}, maxLinks)
		ls.inUse[addr] = inUse
	}
	ls.mu.Unlock()
	select {
	case inUse <- struct{}{}:
		return func() { <-inUse }, nil
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

// trim closes the idle links, except the most recently used ones. keep says how many stay.
func (ls *links) trim(keep int) {
	ls.mu.Lock()
	maps.DeleteFunc(ls.inUse, func(_ string, inUse chan struct{}) bool { return len(inUse) == 0 })
	ls.mu.Unlock()
	ls.idle.Trim(keep)
}

// open returns a new link. It connects and logs in in the same way as the data path.
func (c *Cluster) open(ctx context.Context, addr string) (*link, error) {
	if _, err := c.dialer.emulates(ctx, addr); err != nil {
		return nil, err
	}
	conn, err := c.dialer.direct.Dial(ctx, addr)
	if err != nil {
		return nil, err
	}
	l := &link{conn: conn, addr: addr, cfg: &c.cfg, forget: func() {}}
	if limited, ok := conn.(*dial.Session); ok {
		l.conn = limited.Conn
		l.loginEnds(limited.Ends)
	}
	// Every broker answers ApiVersions. So a failure means that something else listens there.
	resp, err := c.dialer.askVersions(ctx, l.conn)
	if err != nil {
		l.conn.Close()
		return nil, c.dialer.direct.ExplainRequest(addr, err)
	}
	l.offered = versions.In(resp)
	if c.onDial != nil {
		l.forget = sync.OnceFunc(c.onDial(l.conn))
	}
	return l, nil
}

// linkCall sends a request over a link. If it returns an error, another broker is tried.
type linkCall[T any] func(context.Context, *link) (T, error)

// askAt asks the broker at addr, over an idle link if there is one. The broker must belong to the
// cluster with the id wanted, "" for any.
func askAt[T any](ctx context.Context, c *Cluster, wanted, addr string, call linkCall[T]) (resp T, err error) {
	attempt, cancel := context.WithTimeout(ctx, c.cfg.DialTimeout)
	defer cancel()
	leave, err := c.links.enter(attempt, addr)
	if err != nil {
		return resp, fmt.Errorf("broker %s: %w", addr, dial.Reason(err))
	}
	defer leave()
	if l, ok := c.links.idle.Take(addr); ok {
		resp, err = askOver(attempt, c, wanted, l, call)
		if err == nil || dial.TimedOut(err) || attempt.Err() != nil {
			return resp, err
		}
		// The broker has closed the idle link, or the link leads to another cluster.
	}
	l, err := c.open(attempt, addr)
	if ctx.Err() == nil && !dial.IsAfterConnecting(err) {
		c.reach.Connected(addr, err)
	}
	if err != nil {
		return resp, err
	}
	return askOver(attempt, c, wanted, l, call)
}

// askOver asks over l. Afterwards l is idle, or closed if it has failed.
func askOver[T any](ctx context.Context, c *Cluster, wanted string, l *link, call linkCall[T]) (resp T, err error) {
	stop := context.AfterFunc(ctx, func() { l.Close() }) // a late response would reach the link's next user
	err = l.stayLoggedIn(ctx, c.dialer)
	if err == nil {
		err = l.belongsTo(ctx, wanted)
	}
	if err == nil {
		resp, err = call(ctx, l)
	}
	isOpen := stop()
	if isOpen && err == nil {
		c.links.idle.Put(l.addr, l)
		return resp, nil
	}
	l.Close()
	switch {
	case err == nil || errors.Is(err, ErrOtherCluster):
		return resp, err
	case ctx.Err() != nil:
		err = ctx.Err()
	}
	return resp, fmt.Errorf("broker %s: %w", l.addr, dial.Reason(err))
}

// firstBroker says which broker is asked first.
type firstBroker int

const (
	// lastBroker is the broker that has answered last. Asking it needs no new connection.
	lastBroker firstBroker = iota
	// nextBroker is the one after it, for requests after a fault. The last one may have lost contact
	// with the cluster, and would then return the same stale metadata for ever.
	nextBroker
)

// askSome asks a broker of the cluster with the id wanted, "" for any. If that broker fails or
// is slow, it asks the next one.
func askSome[T any](ctx context.Context, c *Cluster, wanted string, begin firstBroker, call linkCall[T]) (resp T, err error) {
	if c.LacksLogin() {
		return resp, errGuarded
	}
	if c.life.Err() != nil {
		return resp, errClosed
	}
	all := c.addresses()
	c.links.mu.Lock()
	from := max(0, slices.Index(all, c.links.lastAddr)) + int(begin)
	c.links.mu.Unlock()
	try := func(ctx context.Context, addr string) (T, error) { return askAt(ctx, c, wanted, addr, call) }
	known := len(all)
	if known == 1 { // try it twice, since a second connection may work while the first one hangs
		all = []string{all[0], all[0]}
		from = 0
		try = untilFailure(try)
	}
	resp, n, errs := dial.First(ctx, all, from, try, func(T) {})
	if errs != nil {
		return resp, c.unanswered(ctx, errs[:max(1, known)])
	}
	c.links.mu.Lock()
	c.links.lastAddr = all[n]
	c.links.mu.Unlock()
	return resp, nil
}

// untilFailure returns a function that calls try, unless an earlier call has failed.
func untilFailure[T any](try func(context.Context, string) (T, error)) func(context.Context, string) (T, error) {
	var failure atomic.Pointer[error]
	return func(ctx context.Context, addr string) (value T, err error) {
		if failed := failure.Load(); failed != nil {
			return value, *failed
		}
		value, err = try(ctx, addr)
		if err != nil {
			failure.Store(&err)
		}
		return value, err
	}
}

// askSoon calls askSome for the current cluster. It takes at most Config.DialTimeout, since a client
// is waiting.
func askSoon[T any](c *Cluster, begin firstBroker, call linkCall[T]) (T, error) {
	ctx, cancel := context.WithTimeout(c.life, c.cfg.DialTimeout)
	defer cancel()
	return askSome(ctx, c, c.wantedID(), begin, call)
}
