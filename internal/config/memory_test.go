package config

import (
	"regexp"
	"strings"
	"testing"
)

func TestDefaultsFollowTheMemoryLimit(t *testing.T) {
	t.Parallel()
	const rule = "IDEMPOTENCY_KEYS=orders header:id enforce"
	for _, c := range []struct {
		settings      string
		limit         int64 // this and the others are in MiB
		holdsState    bool
		budget, cache Bytes
		fits          bool
	}{
		{"", 0, false, 256, 64, false},
		{"", 1024, false, 256, 64, true},
		{"", 460, true, 120, 30, true},
		{"", 230, true, 28, 7, true},
		{"", 64, false, 16, 4, false},
		{rule, 460, false, 72, 18, true},
		{rule, 460, true, 32, 8, false},
		{rule + ";IDEMPOTENCY_STORE=redis://store:6379", 460, true, 76, 19, true},
		{"LISTEN_ADDRESS=gateway:9092", 691, false, 124, 31, true},
		{"MEMORY_BUDGET_BYTES=128MiB", 460, false, 128, 24, true},
		{"MEMORY_BUDGET_BYTES=256MiB;DEDUP_CACHE_BYTES=64MiB", 460, false, 256, 64, false},
	} {
		environ := append(strings.Split(c.settings, ";"), "UPSTREAM_BROKERS=kafka:9092")
		cfg, _, err := Load(environ)
		if err != nil {
			t.Fatal(err)
		}
		fits := cfg.FitMemory(environ, Memory{Limit: c.limit << 20, HoldsState: c.holdsState}) <= c.limit<<20
		if cfg.MemoryBudgetBytes != c.budget<<20 || cfg.DedupCacheBytes != c.cache<<20 || fits != c.fits {
			t.Errorf("%+v: got %d and %d MiB, fits is %t", c, cfg.MemoryBudgetBytes>>20, cfg.DedupCacheBytes>>20, fits)
		}
		if cfg.IdempotencyBytes != 64<<20 || cfg.MaxFrameBytes != 100<<20 || cfg.MaxConnections != 10_000 {
			t.Errorf("%+v: a default that programs rely on has changed", c)
		}
	}
}

func TestMemoryForIDsGrowsBesideTheOtherTables(t *testing.T) {
	t.Parallel()
	const atStart = 64 << 20 / 40
	for _, c := range []struct {
		setting string
		has     Memory
		want    int
	}{
		{"", Memory{Limit: UsableMemory(256 << 20), Machine: 64 << 30}, atStart},
		{"", Memory{Limit: UsableMemory(512 << 20)}, atStart},
		{"", Memory{Limit: UsableMemory(1 << 30), Machine: 64 << 30}, 4_668_442},
		{"", Memory{Limit: UsableMemory(1 << 30), HoldsState: true}, atStart},
		{"MEMORY_BUDGET_BYTES=320MiB", Memory{Limit: UsableMemory(1 << 30)}, atStart},
		{"", Memory{Machine: 8 << 30}, 41_497_268},
		{"", Memory{Limit: 64 << 30, Machine: 8 << 30}, 41_497_268},
		{"IDEMPOTENCY_BYTES=64MiB", Memory{Machine: 8 << 30}, 0},
		{"IDEMPOTENCY_STORE=redis://store:6379", Memory{Machine: 8 << 30}, 0},
	} {
		environ := []string{"UPSTREAM_BROKERS=kafka:9092", "IDEMPOTENCY_KEYS=orders header:id enforce", c.setting}
		cfg, _, _ := Load(environ)
		needed := cfg.FitMemory(environ, c.has)
		if got := cfg.MostIDs(); got != c.want || got > atStart && c.has.Limit > 0 && needed > c.has.Limit {
			t.Errorf("%+v: %d ids, and %d MiB in all", c, got, needed>>20)
		}
	}
}

func TestFittedValuesAreShown(t *testing.T) {
	t.Parallel()
	environ := []string{"UPSTREAM_BROKERS=kafka:9092"}
	cfg, _, _ := Load(environ)
	cfg.FitMemory(environ, Memory{Limit: 460 << 20})
	if text := cfg.Values(environ); !regexp.MustCompile(`MEMORY_BUDGET_BYTES +memory limit +120MiB`).MatchString(text) {
		t.Error(text)
	}
}
