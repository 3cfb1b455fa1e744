package keystore

import (
	"context"
	"fmt"
	"strconv"

	"github.com/redis/go-redis/v9"
	"go.uber.org/zap"
)

const (
	policyUnknownText = "the shared store does not tell whether it may evict ids; make sure that its maxmemory-policy is noeviction, or repeats may be stored"
	policyEvicts      = "the shared store may evict ids at any time, so repeats may be stored; set its maxmemory-policy to noeviction"
)

// checkPolicy returns an error if a server's INFO shows that it may evict ids. safe is true if the server
// says that it does not.
//
// A policy that only CONFIG GET shows causes a warning, since release 0.3.0 works with such a server.
func (s *backend) checkPolicy(ctx context.Context, conn *redis.Conn, info map[string]string) (safe bool, err error) {
	policy := info["maxmemory_policy"]
	switch {
	case policy == "noeviction", info["kvrocks_version"] != "": // Kvrocks keeps its ids on disk
		return true, nil
	case policy != "":
		return false, fmt.Errorf("its maxmemory-policy is %s, so it may evict ids at any time; set noeviction", policy)
	}
	settings, err := conn.ConfigGet(ctx, "maxmemory-policy").Result()
	if err != nil && !isRefusal(err) {
		return false, err
	}
	policy = settings["maxmemory-policy"]
	switch policy {
	case "noeviction":
		return true, nil
	case "":
		s.policyUnknown.Do(func() {
			s.cfg.Log.Warn(policyUnknownText)
			s.warn(policyUnknownText)
		})
	default:
		s.mayEvict.Do(func() {
			s.cfg.Log.Warn(policyEvicts, zap.String("maxmemory-policy", policy))
			s.warn(policyEvicts + " (it is " + policy + ")")
		})
	}
	return false, nil
}

// watchEviction returns an error if a master has begun to allow eviction. If neither INFO nor CONFIG GET shows the
// policy, it checks the count of evicted keys. info is the result of INFO memory.
func (s *backend) watchEviction(ctx context.Context, sh *shard, info map[string]string) error {
	if sh.onDisk {
		return nil
	}
	if !sh.policyUnsafe {
		safe, err := s.checkPolicy(ctx, sh.conn, info)
		if safe || err != nil {
			return err
		}
		sh.policyUnsafe = true
	}
	text, err := sh.conn.Info(ctx, "stats").Result()
	if err != nil {
		return ignoreIf(err, isRefusal(err))
	}
	evicted, _ := strconv.ParseInt(parseInfo(text)["evicted_keys"], 10, 64)
	if evicted > sh.evicted {
		s.losses.Add(1)
		s.lost.Store(true)
		s.evicting.Do(func() {
			s.cfg.Log.Error("the shared store evicts ids, so repeats may be stored; set its maxmemory-policy to noeviction", zap.Int64("keys", evicted-sh.evicted))
		})
	}
	sh.evicted = evicted
	return nil
}

// warn passes a warning to Config.OnWarning.
func (s *backend) warn(text string) {
	if s.cfg.OnWarning != nil {
		s.cfg.OnWarning(text)
	}
}
