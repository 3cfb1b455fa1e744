package config

import "math"

// The memory that has no setting, when all of it is in use. docs/operating.md has the same sum.
const (
	baseBytes       = 100 << 20 // the program, decompressed batches and topics
	ruleBytes       = 48 << 20  // dead letters, record keys, and the rules of producers
	schemaBytes     = 32 << 20
	connectionBytes = 28 << 10
	// sidecarConnections is how many connections count for a sidecar, unless MAX_CONNECTIONS is set.
	sidecarConnections = 2000
)

// collectorShare is the most of the container's memory limit that Go's garbage collector may use.
// The rest is for memory that the collector does not count, such as the binary itself.
const collectorShare = 0.9

// minHeadroom is how much a small container keeps free. A decompressed batch can take 32 MiB even if
// the collector finds no garbage to make room for it.
const minHeadroom = 48 << 20

// UsableMemory returns how many bytes of a container's limit the garbage collector may use.
func UsableMemory(limit int64) int64 {
	return min(int64(float64(limit)*collectorShare), max(limit-minHeadroom, limit/4*3))
}

// ContainerLimit returns the limit that a container needs for so many usable bytes, in whole mebibytes.
func ContainerLimit(usable int64) (mebibytes int64) {
	limit := max(float64(usable)/collectorShare, float64(usable+minHeadroom))
	return int64(math.Ceil(limit / (1 << 20)))
}

// Memory is the memory that an Oncegate has.
type Memory struct {
	Limit int64 // in bytes; 0 if there is none
	// HoldsState is set if STATE_DIR is in memory, and counts towards the limit.
	HoldsState bool
}

// FitMemory lowers the defaults of MEMORY_BUDGET_BYTES and DEDUP_CACHE_BYTES until all tables fit into
// the memory together. That refuses no request, and forgets no id. environ is what c was loaded from.
// FitMemory returns how many bytes the tables may take then. If that is more than the limit, it is a
// limit that would be enough.
func (c *Config) FitMemory(environ []string, m Memory) (needed int64) {
	unfitted := *c
	given := valuesOf(environ)
	fixed := c.fixedMemory(given, m)
	needed = fixed + c.budgetMemory()
	const step = 4 << 20
	smallest := Bytes(min(max(m.Limit/14/step*step, 16<<20), 32<<20))
	for budget := Bytes(256<<20 - step); m.Limit > 0 && needed > m.Limit && budget >= smallest; budget -= step {
		c.fitted = true
		if given["MEMORY_BUDGET_BYTES"] == "" {
			c.MemoryBudgetBytes = budget
		}
		if given["DEDUP_CACHE_BYTES"] == "" {
			c.DedupCacheBytes = budget / 4
		}
		needed = fixed + c.budgetMemory()
	}
	if m.Limit > 0 && needed > m.Limit { // under a higher limit, the smallest budget is higher, too
		m.Limit = needed
		return max(needed, unfitted.FitMemory(environ, m))
	}
	return needed
}

// isFitted reports whether a setting has its value from FitMemory.
func (c *Config) isFitted(name string, given map[string]string) bool {
	return c.fitted && given[name] == "" && (name == "MEMORY_BUDGET_BYTES" || name == "DEDUP_CACHE_BYTES")
}

// budgetMemory returns the bytes that follow from the two settings that FitMemory changes. Buffers are
// up to a quarter larger than their requests. Open copies and unread responses each have a quarter on
// top, and small requests a little. Idle and active producers each have a cache.
func (c *Config) budgetMemory() int64 { return 2 * int64(c.MemoryBudgetBytes+c.DedupCacheBytes) }

// fixedMemory returns the bytes that all other tables take when they are full.
func (c *Config) fixedMemory(given map[string]string, m Memory) int64 {
	connections := c.MaxConnections
	if host, _ := split(c.ListenAddress); loopback(host) && given["MAX_CONNECTIONS"] == "" {
		connections = sidecarConnections
	}
	sum := baseBytes + int64(connections)*connectionBytes
	if !c.HasKeyRules() {
		return sum
	}
	sum += ruleBytes + int64(c.IdempotencyBytes)
	if c.SchemaRegistryURL != nil {
		sum += schemaBytes
	}
	if m.HoldsState && c.IdempotencyStore.Addresses == nil {
		sum += int64(c.IdempotencyBytes) * 9 / 2 // with one message in each batch
	}
	return sum
}
