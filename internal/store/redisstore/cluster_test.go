package redisstore

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"go.uber.org/zap"

	"github.com/oncegate/oncegate/dedup/ids"
	"github.com/oncegate/oncegate/test/kit/redis"
	"github.com/oncegate/oncegate/test/kit/tier"
	"github.com/oncegate/oncegate/test/kit/wait"
)

// While a hash slot moves, claims for it need ASKING. The probe says so beforehand, and the log names the right.
func TestHashSlotMoves(t *testing.T) {
	t.Parallel()
	from, bus := startNode(t, 0, 16382)
	to, _ := startNode(t, 16383, 16383)
	host, port, _ := strings.Cut(from.Addr, ":")
	to.Do(t, "cluster", "meet", host, port, bus)
	allow := func(right string) {
		for _, node := range []*redis.Server{from, to} {
			node.Await(t, "cluster_state:ok", "cluster", "info")
			node.Do(t, "acl", "setuser", "default", right)
		}
	}
	allow("-asking")
	if doubts, err := probe(t, from.Addr); err != nil || !strings.Contains(doubts, "allow ASKING") {
		t.Errorf("without the right, the probe says %q, %v", doubts, err)
	}
	s := byHand(t, func(c *Config) { c.Cluster = true }, from.Addr)
	if !s.logged("allow ASKING") {
		t.Errorf("the log does not warn: %v", s.logs.All())
	}

	slot := from.Do(t, "cluster", "keyslot", nameOf(ids.ID{'a', 1}))
	to.Do(t, "cluster", "setslot", slot, "importing", from.Do(t, "cluster", "myid"))
	from.Do(t, "cluster", "setslot", slot, "migrating", to.Do(t, "cluster", "myid"))
	if err := s.Claim(t.Context(), []*Batch{batch(1, "a")}); !strings.Contains(fmt.Sprint(err), "the right ASKING") {
		t.Errorf("without the right, a claim gets %v", err)
	}

	allow("+asking")
	s.checkHealth(t.Context())
	expect(t, "with the right", s.claim(t, 2, "a"), "mine")
	if doubts, err := probe(t, from.Addr); err != nil || strings.Contains(doubts, "ASKING") {
		t.Errorf("with the right, the probe says %q, %v", doubts, err)
	}
}

// The node in the settings passes the checks of its health, but most ids belong to a node that can't be found.
func TestANodeThatLacksSlotsIsUnusable(t *testing.T) {
	t.Parallel()
	const slotOfSince = 11282
	named, bus := startNode(t, slotOfSince, 16383)
	other, _ := startNode(t, 0, slotOfSince-1)
	host, port, _ := strings.Cut(named.Addr, ":")
	other.Do(t, "cluster", "meet", host, port, bus)
	for _, node := range []*redis.Server{named, other} {
		node.Await(t, "cluster_state:ok", "cluster", "info")
	}
	named.Do(t, "acl", "setuser", "default", "-cluster|slots", "-cluster|shards")
	s := byHand(t, nil, named.Addr)
	store := &Store{hidden: s.backend}
	if why := WhyUnusable(store); !strings.Contains(why, "cluster|slots") {
		t.Errorf("without the right, the reason is %q", why)
	}

	named.Do(t, "acl", "setuser", "default", "+cluster")
	s.checkHealth(t.Context())
	if why := WhyUnusable(store); why != "" {
		t.Errorf("with the right, the reason is %q", why)
	}
}

// A replica has taken over, and its former master is still away.
func TestOneAddressIsEnoughAfterAFailover_Slow(t *testing.T) {
	tier.SkipUnlessNamed(t)
	if redis.Chosen() == redis.Kvrocks {
		t.Skip("a cluster of Kvrocks has no failover of its own")
	}
	t.Parallel()
	c := redis.StartCluster(t)
	c.Masters[0].Kill()
	c.Replicas[0].Ask("cluster", "failover", "takeover") // it may have done so already
	c.Replicas[0].AwaitMaster(t)
	open(t, nil, c.Masters[1].Addr).insist(t, 1, "abcdefghijklmnopqrstuvwxyz")
	cfg := Config{Addresses: []string{c.Masters[1].Addr}, Window: time.Hour, Log: zap.NewNop(), Timeout: wait.Limit / 2}
	wait.Until(t, "the probe passes", func() bool { // each node learns of the failover by itself
		_, err := Probe(t.Context(), cfg)
		return err == nil
	})
}
