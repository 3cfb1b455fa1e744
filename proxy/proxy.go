// Package proxy is the client side of Oncegate: listeners, sessions, and everything that
// happens to a request.
//
// A request is read in requests.go. For a Produce request, Oncegate decides on each batch
// (produce.go; plain.go for batches without a producer id). What is new goes to the broker
// (uplink.go). If that connection breaks, it is repaired where this is safe. Answers come back
// in the order of the requests (answers.go), and go to the client (outbox.go).
//
// What sessions share is in the packages below this one. None of them knows a session. windows,
// outcome and keyed connect the pure cores with the rest: they hold the locks.
package proxy

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"math/rand/v2"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"github.com/oncegate/oncegate/dedup"
	"github.com/oncegate/oncegate/dedup/cold"
	"github.com/oncegate/oncegate/internal/credentials"
	"github.com/oncegate/oncegate/internal/journal"
	"github.com/oncegate/oncegate/internal/peer"
	"github.com/oncegate/oncegate/proxy/budget"
	"github.com/oncegate/oncegate/proxy/frame"
	"github.com/oncegate/oncegate/proxy/internal/notices"
	"github.com/oncegate/oncegate/proxy/keyed"
	"github.com/oncegate/oncegate/proxy/lanes"
	"github.com/oncegate/oncegate/proxy/outcome"
	"github.com/oncegate/oncegate/proxy/stats"
	"github.com/oncegate/oncegate/proxy/topics"
	"github.com/oncegate/oncegate/proxy/windows"
	"github.com/oncegate/oncegate/proxy/writers"
	"github.com/oncegate/oncegate/upstream"
)

// Config configures a Proxy. Optional fields name the default that their zero value stands
// for.
type Config struct {
	Dialer  *upstream.Dialer
	Cluster *upstream.Cluster
	// Bootstrap are the bootstrap addresses of the Kafka cluster, host:port.
	Bootstrap []string

	Listen         string // host:port of the bootstrap listener
	BrokerBase     int    // first port of the brokers' listeners
	BrokerCount    int    // how many ports from BrokerBase on may be used
	AdvertisedHost string // what clients are told to connect to; default: the host of Listen
	Redirected     bool   // the kernel redirects connections to Listen; see redirect.go

	MaxFrame       int           // bytes; a client that sends a larger request is disconnected
	MemoryBudget   int64         // bytes for requests in flight; if they are used up, clients are not read
	MaxConnections int           // client connections; 0 = no limit
	FrameTimeout   time.Duration // how long a frame may stay half-sent
	MaxIdle        time.Duration // how long a client connection may stay idle; 0 = no limit
	GiveUp         time.Duration // how long Oncegate tries to repair a connection, or waits for an answer that no client waits for

	// Credentials holds the users that clients may log in as; nil if clients need not log in
	// to Oncegate.
	Credentials *credentials.File

	// AdminRequests are further api keys that clients may use if Oncegate logs in to the
	// brokers. Producing, consuming and asking for metadata is always allowed.
	AdminRequests []int16

	CacheBytes int64 // memory for idle producers
	// Stamp gives batches without a producer id one of Oncegate's own.
	Stamp      bool
	InDoubtTTL time.Duration    // how long a batch is remembered in case its client sends it again
	Journal    *journal.Journal // keeps stamped batches in case the process is killed; nil for none
	Keys       keyed.Config     // topics whose records are stored once by their key
	Idle       time.Duration    // windows that are unused for so long go to the cold tier
	RaiseAcks  bool             // send batches upstream with acks −1 instead of 1 if they may be sent twice

	// ClientIDs is the number of client ids for which retries and errors are counted
	// separately. Others are counted as stats.OtherClients.
	ClientIDs int

	Log *zap.Logger

	// Network listens on an address; nil for TCP. It is set for TLS and in simulations.
	Network func(addr string) (net.Listener, error)
	// Jitter draws a random time from 0 to below its argument; nil for math/rand. It is set in
	// simulations.
	Jitter func(time.Duration) time.Duration

	// neighbour is peer.Neighbour. Tests replace it, as if clients were on another machine.
	neighbour func(net.Conn) (peer.End, bool)
}

// Proxy serves clients until it is shut down.
type Proxy struct {
	cfg       Config
	log       *zap.Logger
	started   time.Time
	coarse    atomic.Uint32 // seconds since started
	budget    *budget.Budget
	unread    *budget.Budget // memory for answers that are read as a whole
	shares    budget.Shares
	windows   *windows.Table
	idle      *cold.Cache
	topics    atomic.Pointer[topics.Table] // of the cluster that was reached last
	listeners *listeners
	stats     stats.Counters

	notices         notices.Board
	reuseLogged     onceEach
	gapLogged       onceEach
	changedLogged   onceEach // by a hash of the client id
	valuesLogged    onceEach // the same
	unstampedLogged atomic.Bool
	repeatsLogged   onceEach    // by a hash of the topic
	needlessLogged  atomic.Bool // see routeSASL
	producers       lanes.Pool
	writers         writers.Table
	receipts        *outcome.Receipts
	keys            *keyed.Keys // nil if no topic has keys
	ends            *peer.Watch
	contact         atomic.Uint64 // changes when a broker closes one of Oncegate's own connections
	handshakes      atomic.Int64  // TLS handshakes under way
	remembered      atomic.Int64  // bytes that sessions keep of answered requests

	ctx      context.Context
	cancel   context.CancelFunc
	serving  sync.WaitGroup // sessions
	ticking  sync.WaitGroup
	endings  sync.WaitGroup // clients' ends that are being noted
	departed departed
	nextLink atomic.Uint64
	links    sync.Map // dedup.Link → *session

	reachedMu sync.Mutex
	reached   reached

	mu       sync.Mutex
	sessions map[*session]struct{}
	draining bool
}

// Start listens for clients on the bootstrap address. It adds a listener for each broker once
// the brokers are known.
func Start(cfg Config) (*Proxy, error) {
	idle, err := cold.New(cfg.CacheBytes)
	if err != nil {
		return nil, err
	}
	if cfg.Network == nil {
		cfg.Network = peer.Listen
	}
	if cfg.neighbour == nil {
		cfg.neighbour = peer.Neighbour
	}
	if cfg.Jitter == nil {
		cfg.Jitter = rand.N[time.Duration]
	}
	ctx, cancel := context.WithCancel(context.Background())
	p := &Proxy{
		idle: idle,
		cfg:  cfg, log: cfg.Log, started: time.Now(),
		budget:   budget.New(cfg.MemoryBudget),
		unread:   budget.New(cfg.MemoryBudget / unreadShare),
		receipts: outcome.New(outcome.Config{TTL: cfg.InDoubtTTL, Memory: cfg.MemoryBudget / 4, GiveUp: cfg.GiveUp, Journal: cfg.Journal, Dialer: cfg.Dialer, Log: cfg.Log}),
		sessions: make(map[*session]struct{}),
		departed: departed{lines: make(lines), owners: make(map[int64]owner)},
		ctx:      ctx, cancel: cancel,
	}
	p.windows = windows.New(dedup.Options{Recall: idle.Recall, Demote: idle.Demote}, p.wakeUp)
	if p.keys, err = keyed.New(cfg.Keys); err != nil {
		cancel()
		idle.Close()
		return nil, err
	}
	p.topics.Store(topics.New())
	left := p.receipts.Recover(p.topics.Load().Restore)
	if p.ends, err = peer.NewWatch(); err != nil {
		p.keys.Close()
		cancel()
		idle.Close()
		return nil, err
	}
	p.stats.Clients.Limit = cfg.ClientIDs
	if p.listeners, err = newListeners(p); err != nil {
		p.keys.Close()
		p.ends.Close()
		cancel()
		idle.Close()
		return nil, err
	}
	cfg.Cluster.Subscribe(p.listeners.update)
	cfg.Cluster.OnTopics(func(name string, id [16]byte) { p.topics.Load().Learn(name, id) })
	// After a broker has closed the connection, producer ids may be given out again: a cluster
	// that was wiped has the same cluster id.
	cfg.Cluster.OnConnect(func(conn net.Conn) func() { return p.ends.Add(conn, func() { p.contact.Add(1) }) })
	cfg.Dialer.Avoid(p.listeners.own)
	p.ticking.Go(p.tick)
	p.ticking.Go(func() {
		p.keys.ReadBack(ctx, cfg.Cluster, func(topic string) [16]byte { return p.topics.Load().ID([]byte(topic), [16]byte{}) }, p.log)
	})
	p.ticking.Go(func() { p.receipts.SendAgain(ctx, cfg.Cluster, left, func() { p.stats.Rescued.Add(1) }) })
	p.noticeKernel(peer.Probe())
	p.listeners.start()
	return p, nil
}

// now returns the time since the proxy started, in nanoseconds.
func (p *Proxy) now() int64 { return int64(time.Since(p.started)) }

// seconds returns the time since the proxy started, in seconds. It is cheap to read, and exact
// enough for windows.
func (p *Proxy) seconds() uint32 { return p.coarse.Load() }

// windowBytes is the memory that a producer's window takes, with its share of the map.
const windowBytes = 175

// trimEvery is how often the journal gives back the memory that it did not use, in seconds.
const trimEvery = 10

// tick runs once a second. It updates the coarse clock, gives idle windows away, looks after
// the sessions, and ends old receipts.
func (p *Proxy) tick() {
	ticker := time.NewTicker(time.Second)
	defer ticker.Stop()
	for {
		select {
		case <-p.ctx.Done():
			return
		case <-ticker.C:
		}
		now := uint32(time.Since(p.started) / time.Second)
		p.coarse.Store(now)
		p.sweepWindows(now)
		p.lookAfterSessions()
		p.receipts.Sweep(time.Now())
		p.keys.Sweep(time.Now(), now, uint32(p.cfg.Idle/time.Second))
		p.noticeLosses()
		if p.cfg.Journal != nil && now%trimEvery == 0 {
			p.receipts.Trim()
		}
	}
}

// sweepWindows gives idle windows away. If there are too many windows, each one counts as idle
// after a second without use. By then, everything has arrived that was sent before the last
// answer.
func (p *Proxy) sweepWindows(now uint32) {
	idle := uint32(max(1, p.cfg.Idle/time.Second))
	switch {
	case int64(p.windows.Stats().Windows)*windowBytes > p.cfg.CacheBytes:
		p.windows.Sweep(now - 1)
	case now > idle:
		p.windows.Sweep(now - idle)
	}
}

// oldestFirst sorts sessions, so that their order does not depend on a map.
func oldestFirst(a, b *session) int { return cmp.Compare(a.link, b.link) }

// newSession creates a session, or returns nil if the connection is refused.
func (p *Proxy) newSession(client net.Conn, host string, of *budget.Share, e *endpoint, link dedup.Link) *session {
	ctx, cancel := context.WithCancel(p.ctx)
	s := &session{
		host: host, share: of, topics: p.topics.Load(), redirected: p.isRedirected(client),
		proxy: p, endpoint: e, client: client, ctx: ctx, cancel: cancel,
		link: link, wake: make(chan struct{}, 1), unwatch: func() {},
	}
	s.arrived = sync.OnceValue(s.lastArrived)
	s.up.mu = make(turn, 1)
	s.reader.session = s
	s.reader.user = certified(client)
	s.reader.nameClient("")
	s.reader.login = s.reader.newLogin()
	s.reader.in = frame.New(client, p.cfg.MaxFrame, p.cfg.FrameTimeout, s.reader.flush)
	s.reader.in.AfterStop = s.reader.afterStop
	if !p.admit(s) {
		cancel()
		s.reader.login.end()
		client.Close()
		return nil
	}
	p.links.Store(s.link, s)
	if p.cfg.Stamp {
		s.unwatch = p.ends.Add(client, func() { p.noteEnd(s) })
	}
	return s
}

// noteEnd is called when a client has closed its connection. The copies that it leaves open
// must be known before its next request is decided on, over whatever connection that comes.
func (p *Proxy) noteEnd(s *session) {
	s.out.gone.Store(true)
	client, stamps := s.who.Load().place, s.hadProducer.Load()
	if stamps {
		p.receipts.Ending(client)
	}
	p.endings.Go(func() {
		if stamps {
			defer p.receipts.Ended(client)
		}
		s.clientEnds(s.arrived())
	})
}

func (p *Proxy) leave(s *session) {
	p.links.Delete(s.link)
	p.departed.leaves(s)
	p.mu.Lock()
	delete(p.sessions, s)
	p.mu.Unlock()
	p.stats.Connections.Add(-1)
	p.serving.Done()
}

func (p *Proxy) admit(s *session) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.draining {
		return false
	}
	if p.cfg.MaxConnections > 0 && len(p.sessions) >= p.cfg.MaxConnections {
		p.noteRefused(s.log(), fmt.Sprintf("MAX_CONNECTIONS=%d are open", p.cfg.MaxConnections))
		return false
	}
	p.sessions[s] = struct{}{}
	p.stats.Connections.Add(1)
	p.serving.Add(1)
	return true
}

// isDraining reports whether Shutdown was called.
func (p *Proxy) isDraining() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.draining
}

// noteRefused counts a refused connection, and logs the first one.
func (p *Proxy) noteRefused(log *zap.Logger, why string) {
	if p.stats.ConnectionsRefused.Add(1) == 1 {
		log.Warn("refused a client connection: " + why)
	}
}

// Shutdown accepts no more connections, waits until all requests that have arrived are
// answered, and stops the proxy. It does not wait for requests that wait for other clients, such as
// Fetch. If ctx ends first, it closes the remaining connections. Their clients get no answer, and
// will send again.
func (p *Proxy) Shutdown(ctx context.Context) error {
	p.mu.Lock()
	p.draining = true
	p.mu.Unlock()
	p.listeners.close()
	p.mu.Lock()
	for _, s := range slices.SortedFunc(maps.Keys(p.sessions), oldestFirst) {
		s.stopForShutdown()
	}
	p.mu.Unlock()

	done := make(chan struct{})
	go func() {
		p.serving.Wait()
		p.cancel()
		p.ticking.Wait()
		p.ends.Close()
		p.endings.Wait()
		p.idle.Close()
		p.keys.Close()
		close(done)
	}()
	select {
	case <-done:
		return nil
	case <-ctx.Done():
	}
	p.mu.Lock()
	left := len(p.sessions)
	for _, s := range slices.SortedFunc(maps.Keys(p.sessions), oldestFirst) {
		s.kill()
	}
	p.mu.Unlock()
	p.cancel()
	<-done
	return fmt.Errorf("%d client connections were closed with unanswered requests: %w", left, ctx.Err())
}
