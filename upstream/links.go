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

	"github.com/IBM/sarama"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/internal/pool"
	"github.com/oncegate/oncegate/upstream/internal/dial"
)

// link is one of Oncegate's own connections to a broker. Only one goroutine has it at a time,
// since sarama's types fail if one goroutine asks while another connects or closes.
type link struct {
	conn    net.Conn
	addr    string
	cfg     *Config
	until   time.Time      // when its login is about to end; zero for never
	cluster *string        // the id of the broker's cluster; nil before the first answer
	broker  *sarama.Broker // nil before the first use
	forget  func()         // see Cluster.OnConnect
}

// sarama returns the connection as sarama's broker, which chooses the versions of requests.
func (l *link) sarama() (*sarama.Broker, error) {
	if l.broker == nil {
		cfg := l.cfg.dial().Sarama()
		cfg.Net.Proxy.Dialer = l
		broker := sarama.NewBroker(l.addr)
		if err := broker.Open(cfg); err != nil {
			return nil, err
		}
		l.broker = broker
	}
	return l.broker, nil
}

// Dial implements proxy.Dialer, through which sarama gets the connection.
func (l *link) Dial(string, string) (net.Conn, error) { return linkConn{l.conn, l}, nil }

// linkConn is a link's connection as sarama sees it.
type linkConn struct {
	net.Conn
	link *link
}

func (c linkConn) Close() error {
	c.link.cut()
	return nil
}

// cut closes the connection. Any goroutine may call it.
func (l *link) cut() {
	l.forget()
	l.conn.Close()
}

// Close closes the connection, and waits for sarama.
func (l *link) Close() error {
	l.cut()
	if l.broker != nil {
		l.broker.Close()
	}
	return nil
}

// loginEnds notes when the broker will end the link's login, zero for never.
func (l *link) loginEnds(at time.Time) {
	if l.until = at; !at.IsZero() {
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
	answer, err := dial.RoundTrip(ctx, l.conn, l.cfg.ClientID, req)
	if err != nil {
		return nil, err
	}
	r := answer.(*kmsg.MetadataResponse)
	l.cluster = r.ClusterID
	return r, nil
}

// belongsTo returns an error unless the broker is of the cluster with this id, "" for any.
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

// mostLinks is how many links lead to one address at the same time. Further questions wait.
const mostLinks = 4

// links holds the links that nobody uses just now, and counts the others.
type links struct {
	idle pool.Idle[*link]

	mu   sync.Mutex
	room map[string]chan struct{} // by address; has an element for each link in use
	home string                   // the address that has answered last
}

// enter waits until a question may go to addr. The caller must call leave.
func (ls *links) enter(ctx context.Context, addr string) (leave func(), err error) {
	ls.mu.Lock()
	room := ls.room[addr]
	if room == nil {
		room = make(chan struct{}, mostLinks)
		ls.room[addr] = room
	}
	ls.mu.Unlock()
	select {
	case room <- struct{}{}:
		return func() { <-room }, nil
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

// trim closes the idle links, but for the keep that were used last.
func (ls *links) trim(keep int) {
	ls.mu.Lock()
	maps.DeleteFunc(ls.room, func(_ string, room chan struct{}) bool { return len(room) == 0 })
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
	if limited, ok := conn.(*Session); ok {
		l.conn = limited.Conn
		l.loginEnds(limited.Ends)
	}
	// Every broker answers this request. So a failure says that something else listens there.
	if _, err := dial.RoundTrip(ctx, l.conn, c.cfg.ClientID, kmsg.NewPtrApiVersionsRequest()); err != nil {
		l.conn.Close()
		return nil, c.dialer.direct.ExplainRequest(addr, err)
	}
	if c.onDial != nil {
		l.forget = sync.OnceFunc(c.onDial(l.conn))
	}
	return l, nil
}

// question asks a broker something. It returns an error if another broker may do better.
type question[T any] func(context.Context, *link) (T, error)

// askAt asks the broker at addr, over an idle link if there is one. The broker must belong to the
// cluster with the id wanted, "" for any.
func askAt[T any](ctx context.Context, c *Cluster, wanted, addr string, q question[T]) (answer T, err error) {
	attempt, cancel := context.WithTimeout(ctx, c.cfg.DialTimeout)
	defer cancel()
	leave, err := c.links.enter(attempt, addr)
	if err != nil {
		return answer, fmt.Errorf("broker %s: %w", addr, dial.Reason(err))
	}
	defer leave()
	if l, ok := c.links.idle.Take(addr); ok {
		if answer, err = askOver(attempt, c, wanted, l, q); err == nil || dial.TimedOut(err) || attempt.Err() != nil {
			return answer, err
		}
		// The broker has ended the idle link, or the address has led elsewhere.
	}
	l, err := c.open(attempt, addr)
	if ctx.Err() == nil && !dial.IsAfterConnecting(err) {
		c.reach.Connected(addr, err)
	}
	if err != nil {
		return answer, err
	}
	return askOver(attempt, c, wanted, l, q)
}

// askOver asks over l. Afterwards l is idle, or closed if it has failed.
func askOver[T any](ctx context.Context, c *Cluster, wanted string, l *link, q question[T]) (answer T, err error) {
	stop := context.AfterFunc(ctx, l.cut) // sarama accepts no context
	if err = l.stayLoggedIn(ctx, c.dialer); err == nil {
		err = l.belongsTo(ctx, wanted)
	}
	if err == nil {
		answer, err = q(ctx, l)
	}
	if stop() && err == nil {
		c.links.idle.Put(l.addr, l)
		return answer, nil
	}
	l.Close()
	switch {
	case err == nil || errors.Is(err, ErrOtherCluster):
		return answer, err
	case ctx.Err() != nil:
		err = ctx.Err()
	}
	return answer, fmt.Errorf("broker %s: %w", l.addr, dial.Reason(err))
}

// whom says which broker is asked first.
type whom int

const (
	// usual is the broker that has answered last. Asking it needs no new connection.
	usual whom = iota
	// another is the one behind it, for questions after a fault. The usual one may have lost contact
	// with the cluster, and would then give the same old answer for ever.
	another
)

// askSome asks a broker of the cluster with the id wanted, "" for any. If that broker fails or
// is slow, it asks the next one.
func askSome[T any](ctx context.Context, c *Cluster, wanted string, begin whom, q question[T]) (answer T, err error) {
	if c.Guarded() {
		return answer, errGuarded
	}
	if c.life.Err() != nil {
		return answer, errClosed
	}
	all := c.addresses()
	c.links.mu.Lock()
	from := max(0, slices.Index(all, c.links.home)) + int(begin)
	c.links.mu.Unlock()
	try := func(ctx context.Context, addr string) (T, error) { return askAt(ctx, c, wanted, addr, q) }
	known := len(all)
	if known == 1 { // it may be only one connection that hangs
		all, from, try = []string{all[0], all[0]}, 0, untilFailure(try)
	}
	answer, n, errs := dial.First(ctx, all, from, try, func(T) {})
	if errs != nil {
		return answer, c.unanswered(ctx, errs[:max(1, known)])
	}
	c.links.mu.Lock()
	c.links.home = all[n]
	c.links.mu.Unlock()
	return answer, nil
}

// untilFailure returns a function that calls try, unless an earlier call has failed.
func untilFailure[T any](try func(context.Context, string) (T, error)) func(context.Context, string) (T, error) {
	var failure atomic.Pointer[error]
	return func(ctx context.Context, addr string) (value T, err error) {
		if failed := failure.Load(); failed != nil {
			return value, *failed
		}
		if value, err = try(ctx, addr); err != nil {
			failure.Store(&err)
		}
		return value, err
	}
}

// askSoon is askSome for a caller that a client waits for. It asks the cluster that c asks, and
// takes at most Config.DialTimeout.
func askSoon[T any](c *Cluster, begin whom, q question[T]) (T, error) {
	ctx, cancel := context.WithTimeout(c.life, c.cfg.DialTimeout)
	defer cancel()
	return askSome(ctx, c, c.wanted(), begin, q)
}
