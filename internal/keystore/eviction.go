package keystore

import (
	"context"
	"fmt"
	"strconv"

	"github.com/redis/go-redis/v9"
	"go.uber.org/zap"
)

const policyUntold = "the shared store does not tell whether it may evict keys; make sure that its maxmemory-policy is noeviction, or repeats may be stored"

// checkPolicy returns an error if a server may evict keys. info is from its INFO. told is false if neither
// that nor CONFIG GET has the policy.
func (s *backend) checkPolicy(ctx context.Context, conn *redis.Conn, info map[string]string) (told bool, err error) {
	policy := info["maxmemory_policy"]
	if info["kvrocks_version"] != "" { // it keeps its keys on disk
		return true, nil
	}
	if policy == "" {
		settings, err := conn.ConfigGet(ctx, "maxmemory-policy").Result()
		if err != nil && !isRefusal(err) {
			return false, err
		}
		policy = settings["maxmemory-policy"]
	}
	switch policy {
	case "noeviction":
		return true, nil
	case "":
		s.untold.Do(func() {
			s.cfg.Log.Warn(policyUntold)
			s.doubt(policyUntold)
		})
		return false, nil
	}
	return true, fmt.Errorf("its maxmemory-policy is %s, so it may drop keys at any time; set noeviction", policy)
}

// watchEviction returns an error if a master has begun to allow eviction. If the master does not tell that, it
// looks at the count of evicted keys. info is from INFO memory.
func (s *backend) watchEviction(ctx context.Context, sh *shard, info map[string]string) error {
	if sh.onDisk {
		return nil
	}
	if !sh.untold {
		told, err := s.checkPolicy(ctx, sh.conn, info)
		if told || err != nil {
			return err
		}
		sh.untold = true
	}
	text, err := sh.conn.Info(ctx, "stats").Result()
	if err != nil {
		return unless(err, isRefusal(err))
	}
	evicted, _ := strconv.ParseInt(parseInfo(text)["evicted_keys"], 10, 64)
	if evicted > sh.evicted {
		s.losses.Add(1)
		s.lost.Store(true)
		s.evicting.Do(func() {
			s.cfg.Log.Error("the shared store evicts keys, so repeats may be stored; set its maxmemory-policy to noeviction", zap.Int64("keys", evicted-sh.evicted))
		})
	}
	sh.evicted = evicted
	return nil
}

func (s *backend) doubt(text string) {
	if s.cfg.Doubt != nil {
		s.cfg.Doubt(text)
	}
}
