// Package sizing says how much room a window of ids needs, and what to set if there is too little.
package sizing

import (
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/oncegate/oncegate/dedup/ids"
)

// Bytes for each id in a shared store. `go run ./test/fill` measures them.
const (
	InRedis   = 170 // of memory
	InKvrocks = 54  // of disk
)

// NearlyFull is the share of its maxmemory from which a shared store needs more room. The chart's alert has the same.
const NearlyFull = 0.8

// MaxBytes is the largest IDEMPOTENCY_BYTES.
const MaxBytes = 64 << 30

// Parts returns the part of each rule's window, from 0 to 1, that fits into the given bytes. wanted
// has the number of ids in each whole window. The rule with the most ids forgets first.
func Parts(wanted []float64, bytes int64) []float64 {
	room, maxPerRule := float64(bytes/ids.IDBytes), math.Inf(1)
	for i, n := range slices.Sorted(slices.Values(wanted)) {
		if share := room / float64(len(wanted)-i); n > share {
			maxPerRule = share
			break
		}
		room -= n
	}
	parts := make([]float64, len(wanted))
	for i, n := range wanted {
		parts[i] = 1
		if n > maxPerRule {
			parts[i] = maxPerRule / n
		}
	}
	return parts
}

// Advice says how to make room for wanted ids. A shared store is of no use for rules that only
// observe.
func Advice(wanted float64, observed bool) string {
	const reserve = 1.1
	mib := math.Ceil(reserve * wanted * ids.IDBytes / (1 << 20))
	advice := fmt.Sprintf("set IDEMPOTENCY_BYTES=%.0fMiB and give Oncegate that much more memory, or shorten the window", mib)
	if mib*(1<<20) > MaxBytes {
		advice = "shorten the window, since no IDEMPOTENCY_BYTES is large enough"
	}
	if observed {
		return advice
	}
	return advice + "; or use a shared store (IDEMPOTENCY_STORE), which takes " + InStore(wanted)
}

// InStore says how much space n ids take in a shared store.
func InStore(n float64) string {
	return fmt.Sprintf("about %s of memory in Redis, or %s of disk in Kvrocks", Bytes(n*InRedis), Bytes(n*InKvrocks))
}

// Bytes returns a size for a person to read.
func Bytes(n float64) string {
	switch {
	case n < 1e9:
		return fmt.Sprintf("%.0f MB", math.Ceil(n/1e6))
	case n < 1e10:
		return fmt.Sprintf("%.1f GB", n/1e9)
	}
	return fmt.Sprintf("%.0f GB", n/1e9)
}

// Time returns a window for a person to read.
func Time(d time.Duration) string {
	switch {
	case d < time.Second:
		return "less than a second"
	case d < 2*time.Minute:
		return fmt.Sprintf("%.0f s", d.Seconds())
	case d < 2*time.Hour:
		return fmt.Sprintf("%.0f min", d.Minutes())
	}
	return fmt.Sprintf("%g h", math.Round(10*d.Hours())/10)
}
