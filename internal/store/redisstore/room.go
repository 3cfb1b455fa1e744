package redisstore

import (
	"math"
	"strconv"
)

// A Redis that has reached its maxmemory refuses all claims, so all writes under an enforced rule stop.

// Memory is how much memory a server uses, and may use, in bytes.
type Memory struct {
	Used  int64
	Limit int64 // its maxmemory; 0 if it has none, or does not tell
}

// memoryOf reads the result of INFO memory.
func memoryOf(info map[string]string) Memory {
	number := func(name string) int64 {
		n, _ := strconv.ParseInt(info[name], 10, 64)
		return n
	}
	// Redis does not count the buffers of its replicas and of its append-only file against maxmemory.
	return Memory{Used: max(0, number("used_memory")-number("mem_not_counted_for_evict")), Limit: number("maxmemory")}
}

// memoryOfAll returns the memory of some masters together, from their INFO. The ids spread evenly over a cluster, and one
// full master stops all writes. So each master counts as the smallest, and as full as the fullest.
func memoryOfAll(masters []map[string]string) (all Memory) {
	fill := 0.0
	for _, info := range masters {
		one := memoryOf(info)
		fill = max(fill, one.Fill())
		limit := one.Limit * int64(len(masters))
		if limit > 0 && (all.Limit == 0 || limit < all.Limit) {
			all.Limit = limit
		}
	}
	all.Used = int64(fill * float64(all.Limit))
	return all
}

// Fill returns the used share of the limit, from 0 to 1. It is 0 without a limit.
func (m Memory) Fill() float64 {
	if m.Limit <= 0 {
		return 0
	}
	return min(1, float64(m.Used)/float64(m.Limit))
}

// noteFill records the fill of the fullest master, since that one stops the writes.
func (s *backend) noteFill() {
	fill := 0.0
	for _, sh := range s.shards {
		fill = max(fill, sh.memory.Fill())
	}
	s.fill.Store(math.Float64bits(fill))
}

const limitUnknownText = "the shared store does not tell its maxmemory, so Oncegate can't warn when it is 80% full; " +
	"set an alert on the service's own metric, since a full store stops the writes under an enforced rule"

// checkLimitsAreTold passes a warning to Config.OnWarning if a master's INFO lacks maxmemory. Kvrocks keeps its ids on disk.
func (s *backend) checkLimitsAreTold(masters []map[string]string) {
	for _, info := range masters {
		if info["maxmemory"] == "" && info["kvrocks_version"] == "" {
			s.warn(limitUnknownText)
			return
		}
	}
}
