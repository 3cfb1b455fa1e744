// Package keystore keeps the keys of records in a store that several Oncegates share. It is Redis,
// Valkey or Kvrocks. dedup/keys has the rules.
//
// The store holds one string for each key (see value.go). Claims take one round trip. What has
// become of them is told with or behind the next claims, or within a second.
package keystore

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redis/go-redis/v9/maintnotifications"
	"go.uber.org/zap"

	"github.com/oncegate/oncegate/internal/certs"
)

// Config says where the store is.
type Config struct {
	Addresses []string
	Cluster   bool   // the addresses are nodes of a cluster
	Master    string // if it is set, the addresses are Sentinels that know a master by this name
	Database  int

	TLS      *certs.Client // nil for plaintext
	User     string
	Password func() (string, error) // called for each connection; nil for none

	Window time.Duration // how long a key is kept after its record was stored, unless its rule says otherwise
	Bytes  int64         // memory for keys that are known to be stored
	Log    *zap.Logger
	Doubt  func(string) // is told what Probe could not check; it may be nil

	// Network connects to an address; nil for TCP or TLS. It is set in simulations.
	Network func(ctx context.Context, addr string) (net.Conn, error)
	// Pause is the time between two tries of a command; 0 for a random time that grows. It is set
	// in simulations.
	Pause time.Duration
	// Patience is how long an answer may take; 0 for two seconds. It is set in tests.
	Patience time.Duration
}

// backend is what a Store holds.
type backend struct {
	cfg   Config
	first redis.UniversalClient               // as the settings name the store
	found atomic.Pointer[redis.ClusterClient] // see adoptCluster
	near  *nearCache

	mu     sync.Mutex
	unsent []*news       // what the store is yet to be told
	wake   chan struct{} // see tellSoon

	process string        // in the names of its marks
	single  *shard        // what first reaches, unless that is a cluster
	shards  []*shard      // for the goroutine that runs tend. Without a cluster, the list never changes
	watches atomic.Uint64 // connections that the shards have had
	era     atomic.Uint64 // see retire
	lost    atomic.Bool   // the store has lost keys, and has not been told so
	losses  atomic.Uint64 // times that a mark had gone back, or keys were evicted

	isNode     atomic.Bool // first has reached a node of a cluster, but takes it for a single server
	adoptAfter time.Time   // for the goroutine that runs tend

	down       atomic.Pointer[error]
	errors     atomic.Uint64
	restored   atomic.Uint64 // keys that the store had lost
	unreadable sync.Once     // logged
	untold     sync.Once     // logged: a server does not tell whether it evicts keys
	mayEvict   sync.Once     // logged: only CONFIG GET tells that it may
	evicting   sync.Once     // logged
	refusals   sync.Map      // the first error of each kind of command that was refused for good
	since      atomic.Int64  // since when the store has lost no keys; 0 if that must be asked

	stop  context.CancelFunc
	ended chan struct{}
}

// patience is how long an answer of the store may take.
const patience = 2 * time.Second

func (s *backend) patience() time.Duration { return cmp.Or(s.cfg.Patience, patience) }

// openBackend returns a backend, and begins to connect to it.
func openBackend(cfg Config) (*backend, error) {
	s := &backend{cfg: cfg, process: rand.Text(), wake: make(chan struct{}, 1), ended: make(chan struct{})}
	var err error
	if s.near, err = newNear(cfg.Bytes); err != nil {
		return nil, err
	}
	s.first = s.newClient(cfg.Cluster, s.meet)
	if master, ok := s.first.(*redis.Client); ok {
		s.single = &shard{mark: s.markName(0), master: master}
		s.shards = []*shard{s.single}
	}
	ctx, stop := context.WithCancel(context.Background())
	s.stop = stop
	go s.run(ctx)
	return s, nil
}

// newClient returns a client that calls meet for each new connection.
func (s *backend) newClient(cluster bool, meet func(context.Context, *redis.Conn) error) redis.UniversalClient {
	cfg := &s.cfg
	redis.SetLogger(quiet{cfg.Log})
	return redis.NewUniversalClient(&redis.UniversalOptions{
		Addrs: cfg.Addresses, IsClusterMode: cluster, MasterName: cfg.Master, DB: cfg.Database,
		Dialer: s.dial, OnConnect: meet, CredentialsProviderContext: s.credentials,
		DialTimeout: s.patience(), DialerRetries: 1, ReadTimeout: s.patience(), ContextTimeoutEnabled: true,
		MinRetryBackoff: cfg.Pause, MaxRetryBackoff: cfg.Pause,
		DisableIdentity: true, MaintNotificationsConfig: &maintnotifications.Config{Mode: maintnotifications.ModeDisabled},
	})
}

// Close tells the store what it does not know yet, and closes the connections.
func (s *backend) Close() {
	s.stop()
	<-s.ended
	s.look(context.Background())
	s.leave()
	s.closeClients()
}

func (s *backend) credentials(context.Context) (user, password string, err error) {
	if s.cfg.Password == nil {
		return "", "", nil
	}
	password, err = s.cfg.Password()
	return s.cfg.User, password, err
}

// examine refuses a server that is no place for keys. It returns its INFO, or nil for a Sentinel.
func (s *backend) examine(ctx context.Context, conn *redis.Conn) (map[string]string, error) {
	text, err := conn.Info(ctx).Result()
	if err != nil && s.cfg.Master != "" && strings.HasPrefix(err.Error(), "NOAUTH") {
		// A Sentinel. The library logs in only to the servers that it names.
		user, password, _ := s.credentials(ctx)
		if user == "" {
			user = "default"
		}
		if err = conn.AuthACL(ctx, user, password).Err(); err == nil {
			text, err = conn.Info(ctx).Result()
		}
	}
	if err != nil {
		return nil, err
	}
	info := parseInfo(text)
	if info["redis_mode"] == "sentinel" || info["server_mode"] == "sentinel" { // the second is Valkey's
		if s.cfg.Master == "" {
			return nil, errors.New("it is a Sentinel, which keeps no data; add ?master=NAME to IDEMPOTENCY_STORE")
		}
		return nil, nil
	}
	if _, err := s.checkPolicy(ctx, conn, info); err != nil {
		return nil, err
	}
	if info["cluster_enabled"] == "1" && !s.cfg.Cluster && s.cfg.Master == "" && s.cfg.Database == 0 {
		s.isNode.Store(true)
	}
	if info["loading"] == "1" { // it would refuse the keys that it lacks
		return nil, errors.New("it is still loading its data")
	}
	return info, nil
}

// meet is called for each new connection. It refuses a server that is no place for keys. A master
// that has restarted, or was a replica, gets the keys of the near cache before the first claim. If
// that can't be told here, watch finds it out within a second.
func (s *backend) meet(ctx context.Context, conn *redis.Conn) error {
	info, err := s.examine(ctx, conn)
	if info == nil {
		return err
	}
	if s.single == nil || s.found.Load() != nil || info["run_id"] == "" || info["role"] == "slave" {
		return nil
	}
	sh, life := s.single, lifeOf(info["run_id"], info)
	if sh.has(life) {
		return nil
	}
	err = conn.SetNX(ctx, sinceName, time.Now().UnixMilli(), 0).Err()
	switch {
	case isRefusal(err): // it would refuse the keys, too
		return nil
	case err != nil:
		return err
	}
	return s.restore(ctx, sh, conn, life)
}

// run looks after the store once a second, and tells it the news that have come behind a claim.
func (s *backend) run(ctx context.Context) {
	defer close(s.ended)
	ticker := time.NewTicker(time.Second)
	defer ticker.Stop()
	s.tend(ctx)
	for {
		select {
		case <-ctx.Done():
			return
		case <-ticker.C:
			s.tend(ctx)
		case <-s.wake:
			if s.down.Load() == nil {
				s.catchUp(ctx) // after an error, the news wait for tend
			}
		}
	}
}

// failed records that the store can't be used. Until it answers again, nobody waits for it.
func (s *backend) failed(err error) error {
	s.errors.Add(1)
	down := fmt.Errorf("the shared store can't be used: %w", err)
	if s.down.Swap(&down) == nil {
		s.retire()
		s.cfg.Log.Error("the shared store can't be used", zap.Strings("IDEMPOTENCY_STORE", s.cfg.Addresses), zap.Error(err))
	}
	return down
}

// Stats says how the store is.
type Stats struct {
	Near   int           // keys that are known to be stored without asking
	Whole  time.Duration // for how long the store has lost no keys, as far as anybody knows; at most Config.Window
	Since  int64         // when that time began, in milliseconds; 0 if nobody knows
	Errors uint64        // times that the store did not answer, or refused
	Down   bool          // it can't be used now
	Lost   uint64        // keys that it had lost, and got back
	Losses uint64        // times that it had lost writes of any kind
}

// Stats returns how the store is.
func (s *backend) Stats() Stats {
	stats := Stats{
		Near:   s.nearLen(),
		Errors: s.errors.Load(),
		Down:   s.down.Load() != nil,
		Lost:   s.restored.Load(),
		Losses: s.losses.Load(),
	}
	if since := s.since.Load(); since > 0 {
		stats.Since = since
		stats.Whole = min(time.Since(time.UnixMilli(since)), s.cfg.Window)
	}
	return stats
}

// quiet logs what the client library has to say. Its errors are logged elsewhere.
type quiet struct{ log *zap.Logger }

func (q quiet) Printf(_ context.Context, format string, v ...any) {
	q.log.Debug("the shared store's client library says: " + fmt.Sprintf(format, v...))
}
