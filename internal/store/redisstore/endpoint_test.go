package redisstore

import (
	"strings"
	"sync/atomic"
	"testing"

	"github.com/oncegate/oncegate/dedup/ids"
	"github.com/oncegate/oncegate/test/kit/redis"
)

// One address leads to the master, and follows a failover late. Until then, new connections reach the former master, too.
func TestAddressFollowsAFailoverLate(t *testing.T) {
	t.Parallel()
	if redis.Chosen() == redis.Kvrocks {
		t.Skip("Kvrocks lacks these settings")
	}
	for answer, former := range map[string]struct {
		setting   []any
		isReplica bool
	}{
		"READONLY":   {[]any{"replica-read-only", "yes"}, true},
		"MASTERDOWN": {[]any{"replica-serve-stale-data", "no"}, true},
		"OK":         {[]any{"replica-read-only", "no"}, true},
		"NOREPLICAS": {[]any{"min-replicas-to-write", 1}, false},
		"OOM":        {[]any{"maxmemory", 1}, false},
	} {
		t.Run(answer, func(t *testing.T) {
			t.Parallel()
			old, next := redis.Start(t), redis.Start(t, "--repl-diskless-sync-delay", "600")
			var master atomic.Pointer[redis.Server]
			master.Store(old)
			s := byHand(t, nil, nameFor(t, &master))
			s.keep(t, 1, "a", 5)

			old.Do(t, append([]any{"config", "set"}, former.setting...)...)
			if former.isReplica {
				host, port, _ := strings.Cut(next.Addr, ":")
				old.Do(t, "replicaof", host, port)
			}
			for range 3 {
				s.checkHealth(t.Context())
			}
			if s.Stats().Down == (answer == "OK") {
				t.Fatalf("before the address has moved: %+v", s.Stats())
			}

			master.Store(next)
			for range 2 {
				s.checkHealth(t.Context())
			}
			if err := s.Claim(t.Context(), []*Batch{batch(2, "b")}); err != nil {
				t.Fatal(err)
			}
			if n := next.Do(t, "exists", nameOf(ids.ID{'a', 1}), nameOf(ids.ID{'b', 1})); n != "2" {
				t.Errorf("the new master has %s of 2 ids", n)
			}
		})
	}
}
