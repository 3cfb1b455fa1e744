package keystore

import (
	"context"
	"sync"

	"github.com/redis/go-redis/v9"
)

const (
	losesIDsText = "the shared store has no replica and no append-only file, so a crash loses all its ids, or all since its last snapshot, " +
		"and their repeats are stored; set appendonly yes, or add a replica"
	durabilityUnknownText = "the shared store does not tell whether its ids outlive a crash; make sure that it has a replica or an append-only file"
)

// checkDurability passes a warning to Config.OnWarning if a master has the only copy of its ids.
func (s *backend) checkDurability(ctx context.Context) error {
	var warnings sync.Map
	check := func(ctx context.Context, master *redis.Client) error {
		text, err := master.Info(ctx).Result()
		if warning := durabilityWarning(parseInfo(text)); err == nil && warning != "" {
			warnings.Store(warning, nil)
		}
		return err
	}
	var err error
	switch client := s.client().(type) {
	case *redis.ClusterClient:
		err = client.ForEachMaster(ctx, check)
	case *redis.Client:
		err = check(ctx, client)
	}
	for warning := range warnings.Range {
		s.warn(warning.(string))
	}
	return err
}

// durabilityWarning returns the warning for a master's INFO, or "" if its ids outlive a crash.
func durabilityWarning(info map[string]string) string {
	appends, replicas := info["aof_enabled"], info["connected_slaves"]
	switch {
	case info["kvrocks_version"] != "", appends == "1", replicas != "" && replicas != "0":
		return ""
	case appends == "" || replicas == "":
		return durabilityUnknownText
	}
	return losesIDsText
}
