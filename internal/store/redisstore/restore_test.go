package redisstore

import (
	"os"
	"strings"
	"testing"

	"github.com/oncegate/oncegate/test/kit/redis"
	"github.com/oncegate/oncegate/test/kit/tier"
)

func withRoom(c *Config) { c.Bytes = 16 << 20 }

// keepMany stores some ids, and lets the checkpoint pass them.
func (s *opened) keepMany(t *testing.T, producer int64, count int) *Batch {
	t.Helper()
	b := many(producer, count)
	if err := s.Claim(t.Context(), []*Batch{b}); err != nil {
		t.Fatal(err)
	}
	s.acknowledge(b)
	for range 3 {
		s.checkHealth(t.Context())
	}
	return b
}

func (s *opened) awaitUp(t *testing.T) {
	t.Helper()
	await(t, "the store is back", func() bool { s.checkHealth(t.Context()); return !s.Stats().Down })
}

// The newest of the lost ids are there, since somebody else has put them back. No sample would find the one that is missing.
func TestRestoringFollowsWhatWasLost(t *testing.T) {
	t.Parallel()
	server, earlier := redis.Start(t), t.TempDir()
	way := redis.Limit(t, server.Addr, 1e9)
	s := byHand(t, withRoom, way.Addr)
	s.keepMany(t, 1, 30_000)
	server.Kill()
	if err := os.CopyFS(earlier, os.DirFS(server.Data())); err != nil {
		t.Fatal(err)
	}
	server.Restart(t)
	way.Commands.Store(0)
	s.awaitUp(t)
	if n := way.Commands.Load(); n > 4000 || s.Stats().Lost > 0 {
		t.Errorf("nothing was lost, and the store has got %d commands; %+v", n, s.Stats())
	}

	lost := s.keepMany(t, 2, 3000)
	server.Kill()
	server.Empty(t)
	if err := os.CopyFS(server.Data(), os.DirFS(earlier)); err != nil {
		t.Fatal(err)
	}
	server.Restart(t)
	lost.Records = lost.Records[1:]
	if err := open(t, nil, server.Addr).Claim(t.Context(), []*Batch{lost}); err != nil {
		t.Fatal(err)
	}
	way.Commands.Store(0)
	s.awaitUp(t)
	if n := way.Commands.Load(); n > 8000 || s.Stats().Lost != 1 {
		t.Errorf("one id was missing, and the store has got %d commands; %+v", n, s.Stats())
	}

	server.Do(t, "flushall")
	if s.awaitUp(t); s.Stats().Lost != 1+33_000 {
		t.Errorf("all ids were missing; %+v", s.Stats())
	}
}

// A hidden shard has lost its ids, and another one has the checkpoint.
func TestACheckpointIsCheckedByASample(t *testing.T) {
	t.Parallel()
	server := redis.Start(t)
	s := byHand(t, withRoom, server.Addr)
	remove := []any{"del"}
	for _, r := range s.keepMany(t, 1, 5000).Records[100:200] {
		remove = append(remove, nameOf(r.ID))
	}
	server.Do(t, remove...)
	server.Kill()
	server.Restart(t)
	if s.awaitUp(t); s.Stats().Lost != 100 {
		t.Errorf("%+v", s.Stats())
	}
}

func TestACheckpointWaitsForUpdates(t *testing.T) {
	t.Parallel()
	s := unconnected(t)
	before := s.confirmed()
	settleAs(s, batch(1, "ab"), true)
	settleAs(s, batch(2, "c"), true)
	first, second := s.takeUpdates(1), s.takeUpdates(1)
	if s.confirm(second); s.confirmed() != before {
		t.Error("it has passed an update that is on its way")
	}
	if s.confirm(first); s.confirmed() != before+3 {
		t.Errorf("it has moved from %d to %d", before, s.confirmed())
	}
}

// An old id's hash slot has moved, and the id is lost in the next failover. It is in no sample.
func TestACheckpointEndsWithTheLayout_Slow(t *testing.T) {
	tier.SkipUnlessNamed(t)
	if redis.Chosen() == redis.Kvrocks {
		t.Skip("Kvrocks moves hash slots in another way")
	}
	t.Parallel()
	c := redis.StartCluster(t)
	s := byHand(t, func(cfg *Config) { withRoom(cfg); cfg.Cluster = true }, c.Addrs()...)
	name := nameOf(s.keepMany(t, 1, 3000).Records[1].ID)
	slot, to := c.Masters[0].Do(t, "cluster", "keyslot", name), 0
	for i, m := range c.Masters {
		if m.Do(t, "cluster", "countkeysinslot", slot) != "0" {
			m.Do(t, "del", name)
			to = (i + 1) % len(c.Masters)
		}
	}
	id := c.Masters[to].Do(t, "cluster", "myid")
	c.Masters[to].Do(t, "cluster", "bumpepoch") // first, or a ping from the slot's old master could take it back
	c.Masters[to].Do(t, "cluster", "setslot", slot, "node", id)
	next := c.Replicas[to]
	await(t, "the replica knows the slot's master", func() bool {
		_, err := next.Ask("get", name)
		return err != nil && strings.HasSuffix(err.Error(), c.Masters[to].Addr)
	})
	c.Swap(t, to)
	await(t, "the id is back", func() bool {
		s.checkHealth(t.Context())
		value, _ := next.Ask("exists", name)
		return value == "1"
	})
}
