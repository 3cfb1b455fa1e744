package keystore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/redis/go-redis/v9"
	"go.uber.org/zap"
)

// A store loses ids if it restarts, if a replica takes over, or if somebody empties it. It always
// loses its newest writes. Each process finds that out by itself, once a second and for each master:
//
//   - It increments a counter there, called its mark. If the mark has decreased, writes were lost.
//   - Writes after the last mark can only be lost if the master restarts or is replaced (see lifeOf).
//
// In both cases the ids of the near cache are restored to the master. A mark has the name
// "oncegate:mark:PROCESS:N", which no other process reads. N chooses the master in a cluster.

// markFor is how long the store keeps the mark of a process that was killed.
const markFor = 24 * time.Hour

// shard is the part of the ids that one master holds.
type shard struct {
	mark    string    // its name
	count   int64     // the last value of the mark that the master has confirmed
	counted time.Time // when that was

	master *redis.Client
	conn   *redis.Conn // it is never idle, and it is not replaced unnoticed; nil if there is none
	run    string      // identifies the server's process

	// These are about the server on conn. See watchEviction.
	onDisk  bool
	doubted bool
	evicted int64

	mu   sync.Mutex
	life string // the result of lifeOf when the near cache was last restored to the master
}

// lifeOf returns a name that changes when a server restarts, or becomes a master again.
func lifeOf(run string, info map[string]string) string { return run + " " + info["master_replid"] }

func parseInfo(text string) map[string]string {
	info := make(map[string]string)
	for line := range strings.Lines(text) {
		name, value, _ := strings.Cut(strings.TrimSpace(line), ":")
		info[name] = value
	}
	return info
}

// checkHealth checks all masters, and sends the pending updates. The store counts as down until each of
// its masters accepts writes.
func (s *backend) checkHealth(ctx context.Context) {
	err := s.watch(ctx)
	if s.adoptCluster(ctx) {
		err = s.watch(ctx)
	}
	switch {
	case ctx.Err() != nil:
	case err != nil:
		s.failed(err)
	default:
		s.ping(ctx)
	}
}

// watch checks all masters at the same time.
func (s *backend) watch(ctx context.Context) error {
	if err := s.findMasters(ctx); err != nil {
		return err
	}
	errs := make([]error, len(s.shards))
	var checking sync.WaitGroup
	for i, sh := range s.shards {
		checking.Go(func() { errs[i] = s.check(ctx, sh) })
	}
	checking.Wait()
	return cmp.Or(errs...)
}

// markName returns the name of one of this process's marks.
func (s *backend) markName(n int) string { return fmt.Sprintf("%smark:%s:%d", prefix, s.process, n) }

// namesPerMaster is how many names are tried to find a mark for each master. A master that gets none
// has almost no ids.
const namesPerMaster = 256

// findMasters asks a cluster for its current masters. The client library would ask only once a minute,
// unless a node redirects it. A dead node redirects nobody.
func (s *backend) findMasters(ctx context.Context) error {
	cluster, ok := s.client().(*redis.ClusterClient)
	if !ok {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, 3*s.timeout()) // the first node that is asked may hang
	defer cancel()
	var mu sync.Mutex
	left := make(map[*redis.Client]bool)
	err := cluster.ForEachMaster(ctx, func(_ context.Context, master *redis.Client) error {
		mu.Lock()
		defer mu.Unlock()
		left[master] = true
		return nil
	})
	if err != nil {
		return err
	}
	before := make(map[string]*shard)
	for _, sh := range s.shards {
		before[sh.mark] = sh
	}
	var now []*shard
	for n, names := 0, namesPerMaster*len(left); n < names && len(left) > 0; n++ {
		mark := s.markName(n)
		master, err := cluster.MasterForKey(ctx, mark)
		if err != nil {
			return err
		}
		if left[master] {
			now = append(now, cmp.Or(before[mark], &shard{mark: mark}))
			now[len(now)-1].follow(master)
			delete(left, master)
			delete(before, mark)
		}
	}
	for _, gone := range before {
		gone.hangUp()
	}
	s.shards = now
	return nil
}

func (sh *shard) follow(master *redis.Client) {
	if sh.master != master {
		sh.hangUp()
		sh.master = master
	}
}

func (sh *shard) hangUp() {
	if sh.conn != nil {
		sh.conn.Close()
		sh.conn = nil
	}
}

// check restores the ids that a master may have lost. If the old connection is broken, it tries a new one
// at once.
func (s *backend) check(ctx context.Context, sh *shard) error {
	for {
		old := sh.conn != nil
		err := s.countUp(ctx, sh)
		if err == nil || isRefusal(err) {
			return err
		}
		if old {
			s.dropConnections()
		}
		sh.hangUp()
		var cause interface{ Timeout() bool }
		if !old || ctx.Err() != nil || errors.As(err, &cause) && cause.Timeout() {
			return err
		}
	}
}

// isRefusal reports whether the server has sent this error, and would send it on a new connection too.
func isRefusal(err error) bool {
	var answer redis.Error
	return errors.As(err, &answer) && !redis.IsReadOnlyError(err)
}

// isRedirection reports whether a node of a cluster says that another one has the id.
func isRedirection(err error) bool {
	_, moved := redis.IsMovedError(err)
	_, moving := redis.IsAskError(err)
	return moved || moving
}

// countUp increments a master's mark on one connection, and restores the ids that it may have lost.
func (s *backend) countUp(ctx context.Context, sh *shard) error {
	within, cancel := context.WithTimeout(ctx, s.timeout())
	defer cancel()
	if sh.conn == nil {
		sh.conn = sh.master.Conn()
		text, err := sh.conn.Info(within).Result()
		if err != nil {
			sh.hangUp()
			return err
		}
		// Kvrocks has no run id. Only an unbroken connection proves that it has not restarted.
		info := parseInfo(text)
		sh.run = cmp.Or(info["run_id"], fmt.Sprint("connection ", s.watches.Add(1)))
		sh.onDisk, sh.doubted = info["kvrocks_version"] != "", false
		sh.evicted, _ = strconv.ParseInt(info["evicted_keys"], 10, 64)
	}
	pipe := sh.conn.Pipeline()
	was := pipe.Get(within, sh.mark)
	set := pipe.Set(within, sh.mark, sh.count+1, markFor)
	info := pipe.Info(within, "replication")
	memory := pipe.Info(within, "memory")
	_, err := pipe.Exec(within)
	if isRefusal(err) { // a mark may be missing, and not every service tells about replication
		err = cmp.Or(
			unless(was.Err(), was.Err() == redis.Nil),
			set.Err(),
			unless(info.Err(), isRefusal(info.Err())),
			unless(memory.Err(), isRefusal(memory.Err())),
		)
	}
	if isRedirection(err) { // the next check asks the new master
		return nil
	}
	if err != nil {
		return err
	}
	count, _ := was.Int64()
	lost := count < sh.count && time.Since(sh.counted) < markFor-time.Minute
	sh.count, sh.counted = sh.count+1, time.Now()
	if lost {
		s.noteLoss(sh)
	}
	if err := s.watchEviction(within, sh, parseInfo(memory.Val())); err != nil {
		return err
	}
	return s.restore(ctx, sh, sh.conn, lifeOf(sh.run, parseInfo(info.Val())))
}

// unless returns err, or nil if it is harmless.
func unless(err error, harmless bool) error {
	if harmless {
		return nil
	}
	return err
}

// noteLoss records that a master lacks writes that it has confirmed.
func (s *backend) noteLoss(sh *shard) {
	sh.mu.Lock()
	sh.life = ""
	sh.mu.Unlock()
	s.losses.Add(1)
	s.lost.Store(true)
	s.cfg.Log.Warn("the shared store has lost its newest data; messages whose ids no running Oncegate remembers may be stored twice")
}

// has reports whether the near cache was restored to the master in this life; see lifeOf.
func (sh *shard) has(life string) bool {
	sh.mu.Lock()
	defer sh.mu.Unlock()
	return sh.life == life
}

// restore writes the ids of the near cache to a master, once in each life (see lifeOf). The master must
// accept writes.
func (s *backend) restore(ctx context.Context, sh *shard, conn *redis.Conn, life string) error {
	sh.mu.Lock()
	defer sh.mu.Unlock()
	if sh.life == life {
		return nil
	}
	if err := s.restoreNearCache(ctx, conn); err != nil {
		return err
	}
	sh.life = life
	s.since.Store(0)
	return nil
}

// removeMarks removes the marks, and closes the connections. It does not wait for a store that is down.
func (s *backend) removeMarks() {
	ctx, cancel := context.WithTimeout(context.Background(), s.timeout())
	defer cancel()
	for _, sh := range s.shards {
		if sh.conn != nil && s.down.Load() == nil {
			sh.conn.Del(ctx, sh.mark) // if that fails, it expires
		}
		sh.hangUp()
	}
}

// sinceName is the Redis key that holds the time since which the store has lost no ids.
const sinceName = prefix + "since"

// ping sends the pending updates, and finds out whether the store answers. If the store was restarted
// without its ids, it gets them back now (see onConnect).
func (s *backend) ping(ctx context.Context) {
	now, lost := time.Now().UnixMilli(), s.lost.Load()
	// This command has the options of a claim, so that a server that is too old stays down. They are in
	// capitals, so that a trace shows that it is not a claim.
	since := redis.NewStatusCmd(ctx, "set", sinceName, now, "NX", "GET")
	// Send a write first. If a master has become a replica, the library drops the connection only if the
	// first command is refused.
	err := s.send(ctx, nil, func(pipe redis.Pipeliner) {
		if lost {
			pipe.Set(ctx, sinceName, now, 0)
		}
		pipe.Process(ctx, since)
	})
	if isFinal(err) {
		s.failed(err)
	}
	if err != nil || s.flushUpdates(ctx) != nil {
		return
	}
	if lost {
		s.lost.Store(false)
	}
	at := now
	if since.Err() != redis.Nil {
		at, _ = strconv.ParseInt(since.Val(), 10, 64)
	}
	wasNew := s.since.Swap(at) == 0
	wasDown := s.down.Swap(nil) != nil
	if wasNew || wasDown {
		s.cfg.Log.Info("the shared store answers", zap.Strings("IDEMPOTENCY_STORE", s.cfg.Addresses))
	}
}
