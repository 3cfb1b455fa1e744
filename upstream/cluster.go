package upstream

import (
	"cmp"
	"context"
	"errors"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"github.com/oncegate/oncegate/internal/backoff"
	"github.com/oncegate/oncegate/internal/kafka/kafkaid"
	"github.com/oncegate/oncegate/internal/report/notice"
	"github.com/oncegate/oncegate/upstream/dial"
)

// Broker is a broker as Kafka's metadata describes it.
type Broker struct {
	ID   int32
	Addr string // host:port, as the broker advertises it
}

// Cluster knows the brokers of the Kafka cluster, and sends them Oncegate's own requests.
type Cluster struct {
	cfg       Config
	dialer    *Dialer
	reach     *dial.Reach
	refresh   chan struct{}
	ready     chan struct{}
	readyOnce sync.Once
	// life is cancelled when Run ends. That closes all of the cluster's own connections, so that nobody
	// waits for a broker that hangs.
	life context.Context
	end  context.CancelFunc

	started       time.Time
	links         links
	watch         watchlist
	leaders       leaderTable
	guarded       atomic.Bool // see LacksLogin
	leaseRefused  atomic.Bool // the last broker has given no producer id, so another is asked next
	staleMetadata atomic.Bool // Refresh was called since the last refresh

	mu           sync.Mutex
	err          error
	failingSince time.Time // when the attempts began to fail
	brokers      []Broker
	onChange     func([]Broker)
	onTopic      func(name string, id kafkaid.TopicID)
	onDial       func(net.Conn) (forget func())
	id           string // the cluster to ask; "" for any
}

var (
	errNotReady = errors.New("Kafka has not answered yet")
	errClosed   = errors.New("the proxy is shutting down")
)

// NewCluster returns a cluster. It knows nothing before Run.
func NewCluster(cfg Config, dialer *Dialer) *Cluster {
	cfg = cfg.withDefaults()
	life, end := context.WithCancel(context.Background())
	c := &Cluster{
		life: life, end: end,
		cfg: cfg, dialer: dialer, err: errNotReady, failingSince: time.Now(),
		reach:   dial.NewReach(cfg.Log),
		refresh: make(chan struct{}, 1),
		ready:   make(chan struct{}),
		started: time.Now(),
		links:   links{inUse: make(map[string]chan struct{})},
		watch:   watchlist{topics: make(map[string]*watched)},
		leaders: leaderTable{topics: newKnownTopics()},
	}
	return c
}

// Subscribe sets a function that gets the list of brokers, sorted by id, whenever a broker is added,
// is removed or changes its address. It gets an empty list when the cluster turns out to want a login that Oncegate lacks.
// It is not called concurrently. Subscribe must be called before Run.
func (c *Cluster) Subscribe(f func([]Broker)) { c.onChange = f }

// OnTopics sets a function that gets the ids of topics (KIP-516), so that a topic that was
// deleted and created again is noticed. It gets the ids of watched topics with each refresh. It
// may be called concurrently. OnTopics must be called before Run.
func (c *Cluster) OnTopics(f func(name string, id kafkaid.TopicID)) { c.onTopic = f }

// OnConnect sets a function that gets each of Oncegate's own connections to brokers. The
// function that it returns is called when Oncegate closes the connection. OnConnect must be
// called before Run.
func (c *Cluster) OnConnect(f func(net.Conn) (forget func())) { c.onDial = f }

// Move makes c use the Kafka cluster with this id from now on. The bootstrap addresses must lead
// there.
func (c *Cluster) Move(id string) {
	c.mu.Lock()
	c.id, c.brokers = id, nil
	c.mu.Unlock()
	c.leaders.forget()
	c.links.trim(0)
	c.refreshSoon()
}

// wantedID returns the id of the cluster to ask, "" for any.
func (c *Cluster) wantedID() string {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.id
}

// Ready returns a channel that is closed once the brokers are known, or once it is clear that
// Oncegate can't ask for them (see LacksLogin).
func (c *Cluster) Ready() <-chan struct{} { return c.ready }

// Err returns why the last attempt to learn the brokers failed, nil if it succeeded.
func (c *Cluster) Err() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.err
}

// Silent returns for how long no broker has answered, and the last error. It returns zero and nil if
// the last attempt succeeded.
func (c *Cluster) Silent() (time.Duration, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.err == nil {
		return 0, nil
	}
	return time.Since(c.failingSince), c.err
}

// Brokers returns the brokers by ascending id.
func (c *Cluster) Brokers() []Broker {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.Clone(c.brokers)
}

// Refresh makes c ask for the brokers and topics again soon. Several calls in a short time
// lead to one refresh.
func (c *Cluster) Refresh() {
	c.staleMetadata.Store(true)
	c.refreshSoon()
}

// refreshSoon asks for a refresh. Unlike Refresh, it lets the same broker answer as last time.
func (c *Cluster) refreshSoon() {
	select {
	case c.refresh <- struct{}{}:
	default:
	}
}

// How long Run waits between two attempts.
const (
	firstBackoff = 200 * time.Millisecond
	maxBackoff   = 5 * time.Second
	// minGap is how long a refresh is delayed, since many connections notice a broker's death at
	// the same time.
	minGap = 50 * time.Millisecond
	// maxGap is the time between refreshes while Refresh is called constantly.
	maxGap = time.Second
)

// Run keeps the lists of brokers and topics up to date until ctx ends. Then it closes
// Oncegate's own connections. While no broker answers, it keeps trying all of them. It logs
// which address failed and why whenever that changes.
func (c *Cluster) Run(ctx context.Context) {
	defer c.close()
	defer context.AfterFunc(ctx, c.end)()
	pause, gap, periodic := firstBackoff, minGap, false
	for ctx.Err() == nil {
		err := c.refreshMetadata()
		if ctx.Err() != nil {
			return // refreshMetadata may have failed only because ctx has ended
		}
		c.recordResult(err)
		if err != nil {
			// Refresh does not shorten this wait, since every failure calls it.
			backoff.Sleep(ctx, pause/2+c.cfg.Jitter(pause/2))
			pause = min(2*pause, maxBackoff)
			continue
		}
		if periodic {
			c.links.trim(1)
		}
		pause = firstBackoff
		refreshed := time.Now()
		// The time is random, so that sidecars that were started together don't always ask
		// together.
		timer := time.NewTimer(c.cfg.RefreshInterval*9/10 + c.cfg.Jitter(c.cfg.RefreshInterval/5+1))
		select {
		case <-ctx.Done():
		case <-timer.C:
			gap, periodic = minGap, true
		case <-c.refresh:
			quiet := time.Since(refreshed)
			if quiet > maxGap {
				gap = minGap
			}
			backoff.Sleep(ctx, max(minGap, gap-quiet))
			gap, periodic = min(2*gap, maxGap), false
		}
		timer.Stop()
		select {
		case <-c.refresh:
		default:
		}
	}
}

// recordResult records and logs the result of refreshMetadata.
func (c *Cluster) recordResult(err error) {
	c.mu.Lock()
	before := c.err
	c.err = err
	if before == nil {
		c.failingSince = time.Now()
	}
	c.mu.Unlock()
	switch {
	case err == nil:
		c.readyOnce.Do(func() { close(c.ready) })
		c.reach.Answered()
		if before != nil && !c.LacksLogin() {
			c.cfg.Log.Info("Kafka answers", zap.Any("brokers", c.Brokers()))
		}
	case before == nil || before.Error() != err.Error():
		notice.NoBrokerReached.Log(c.cfg.Log, zap.Error(err))
	}
}

// refreshMetadata asks any broker for the list of brokers and for the watched topics.
func (c *Cluster) refreshMetadata() error {
	if c.LacksLogin() {
		return c.probeAny()
	}
	begin := lastBroker
	if c.staleMetadata.Swap(false) {
		begin = nextBroker
	}
	names := c.watch.due(int64(time.Since(c.started) / c.cfg.RefreshInterval))
	meta, err := askSome(c.life, c, c.wantedID(), begin, func(ctx context.Context, l *link) (overview, error) { return l.overview(ctx, names) })
	if errors.Is(err, errReachable) && c.becomeLacksLogin() {
		return nil
	}
	if err != nil {
		return err
	}
	c.learnTopics(meta.topics)
	if c.setBrokers(meta.brokers) && c.onChange != nil {
		c.onChange(slices.Clone(meta.brokers))
	}
	return nil
}

// setBrokers sorts brokers and remembers them. It reports whether the list has changed.
func (c *Cluster) setBrokers(brokers []Broker) (changed bool) {
	slices.SortStableFunc(brokers, func(a, b Broker) int { return cmp.Compare(a.ID, b.ID) })
	c.mu.Lock()
	changed = !slices.Equal(brokers, c.brokers)
	c.brokers = brokers
	c.mu.Unlock()
	if changed {
		c.reach.Keep(c.addresses())
	}
	return changed
}

// addresses returns all addresses that may lead to a broker: the bootstrap addresses and those
// of the known brokers.
func (c *Cluster) addresses() []string {
	all := slices.Clone(c.cfg.Brokers)
	for _, b := range c.Brokers() {
		if !slices.Contains(all, b.Addr) {
			all = append(all, b.Addr)
		}
	}
	return all
}

func (c *Cluster) close() {
	c.end()
	c.links.idle.Close()
}
