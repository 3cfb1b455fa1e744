package redisstore

import (
	"testing"
	"time"

	"go.uber.org/zap"

	"github.com/oncegate/oncegate/internal/ids/filling"
	"github.com/oncegate/oncegate/test/kit/redis"
	"github.com/oncegate/oncegate/test/kit/tier"
	"github.com/oncegate/oncegate/test/kit/wait"
)

// Bookmarks are missing after both. But only after a loss must writes wait until all is read.
func TestReshardingIsToldFromALoss_Slow(t *testing.T) {
	tier.SkipUnlessNamed(t)
	if redis.Chosen() == redis.Kvrocks {
		t.Skip("Kvrocks moves hash slots in another way")
	}
	t.Parallel()
	c := redis.StartCluster(t)
	store, err := Open(Config{Addresses: c.Addrs(), Cluster: true, Window: time.Hour, Bytes: 1 << 20, Log: zap.NewNop(), Timeout: wait.Limit})
	if err != nil {
		t.Fatal(err)
	}
	defer store.Close()
	s := store.hidden.(*backend)
	wait.Until(t, "all masters are known", func() bool { return int(s.masterCount.Load()) == len(c.Masters) && s.down.Load() == nil })
	x := IndexOf(store, &filling.Topic{Window: time.Hour.Milliseconds()})
	isResharded := func() bool {
		_, _ = x.Bookmarks(t.Context(), 1) // it may fail while a slot moves
		status, _ := x.SyncRoster(t.Context(), time.Second)
		return status.IsResharded
	}
	if isResharded() {
		t.Error("the first look counts as a resharding")
	}
	for _, m := range c.Masters {
		m.Do(t, "flushall")
	}
	if isResharded() {
		t.Error("a loss counts as a resharding")
	}

	masters, err := s.masters(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	slot := c.Masters[0].Do(t, "cluster", "keyslot", masters[1].tag)
	for _, to := range c.Masters {
		if to.Addr == masters[0].Options().Addr {
			to.Do(t, "cluster", "setslot", slot, "node", to.Do(t, "cluster", "myid"))
			to.Do(t, "cluster", "bumpepoch")
		}
	}
	wait.Until(t, "the resharding is noticed", isResharded)
}
