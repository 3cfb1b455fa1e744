package redisstore

import (
	"strings"
	"testing"

	"go.uber.org/zap"

	"github.com/oncegate/oncegate/test/kit/redis"
)

func TestFill(t *testing.T) {
	t.Parallel()
	server := redis.Start(t, "--maxmemory", "0")
	s := byHand(t, nil, server.Addr)
	expectFill := func(what string, low, high float64) {
		t.Helper()
		s.checkHealth(t.Context())
		if fill := s.Stats().Fill; fill < low || fill > high {
			t.Errorf("%s: %.2f, want %.2f to %.2f", what, fill, low, high)
		}
	}
	expectFill("without a limit", 0, 0)
	server.Do(t, "config", "set", "maxmemory", "20mb")
	expectFill("empty", 0.01, 0.3)
	for _, name := range "abcdefghijklmnopqrstuvwxyzABCD" {
		server.Do(t, "set", string(name), strings.Repeat("x", 500_000))
	}
	expectFill("nearly full", 0.75, 0.99)
	all, err := Probe(t.Context(), Config{Addresses: []string{server.Addr}, Log: zap.NewNop(), Timeout: s.timeout()})
	if err != nil || all.Limit != 20<<20 || all.Fill() < 0.75 {
		t.Errorf("the probe says %+v, %v", all, err)
	}
	server.Do(t, "config", "set", "maxmemory", "10mb")
	expectFill("full", 1, 1)
}

func TestMemoryOfACluster(t *testing.T) {
	t.Parallel()
	got := memoryOfAll([]map[string]string{
		{"used_memory": "100", "maxmemory": "1000"},
		{"used_memory": "1100", "mem_not_counted_for_evict": "100", "maxmemory": "2000"},
		{"used_memory": "5000", "maxmemory": "0"},
	})
	if want := (Memory{Used: 1500, Limit: 3000}); got != want {
		t.Errorf("%+v, want %+v", got, want)
	}
}
