package telemetry

import (
	"maps"
	"sync"

	"github.com/oncegate/oncegate/proxy/ids/lookup"
)

// These stand for the questions that got no answer.
const (
	invalidLookup lookup.Result = "invalid"
	failedLookup  lookup.Result = "error"
)

// lookupCounts counts the lookups by their result.
type lookupCounts struct {
	mu       sync.Mutex
	byResult map[lookup.Result]uint64
}

func (c *lookupCounts) add(result lookup.Result) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.byResult == nil {
		c.byResult = make(map[lookup.Result]uint64)
	}
	c.byResult[result]++
}

func (c *lookupCounts) all() map[lookup.Result]uint64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	return maps.Clone(c.byResult)
}

var lookupMetrics = []metric{{
	name: "lookups_total", kind: counter, labels: []string{"result"},
	help: "Questions to /api/message and /api/id, by their result: new, pending, stored, conflict, no-id or no-rule. error: Oncegate could not tell; invalid: the question was malformed or too large.",
	values: func(r *reading, emit emitFunc) {
		for _, result := range []lookup.Result{
			lookup.New, lookup.Pending, lookup.Stored, lookup.Conflict, lookup.NoID, lookup.NoRule, failedLookup, invalidLookup,
		} {
			emit(float64(r.lookups[result]), string(result))
		}
	},
}}
