package inject

import (
	"fmt"
	"slices"

	"github.com/oncegate/oncegate/internal/config"
)

// LowMemory is part of the warning about the sidecar's memory limit.
const LowMemory = "the sidecar's memory limit is"

// memorySettings are those from which config.FitMemory makes its sum, besides the file of rules.
var memorySettings = []string{
	"MEMORY_BUDGET_BYTES", "DEDUP_CACHE_BYTES", "MAX_CONNECTIONS", "LISTEN_ADDRESS",
	"IDEMPOTENCY_KEYS", "IDEMPOTENCY_BYTES", "IDEMPOTENCY_STORE", "SCHEMA_REGISTRY_URL",
}

// usualLimit is the chart's default. Any other limit is the user's choice.
const usualLimit amount = "512Mi"

// giveEnoughMemory raises the usual limit if the sidecar's settings need more, as with ids in memory.
func (s *template) giveEnoughMemory(p *pod, w *podOptions, settings map[string]string) {
	limit := resource{"limits", "memory"}
	isChosen := w.resources[limit] != "" || s.amount("limits", "memory") != usualLimit || p.Spec.Resources.of("memory") != (bounds{})
	if enough := s.higherLimit(w, settings, usualLimit); !isChosen && enough.above(amount(w.resources[resource{"requests", "memory"}])) {
		w.resources[limit] = string(enough)
	}
}

// memoryWarnings warns if the sidecar will warn of its memory limit.
func (s *template) memoryWarnings(w *podOptions, settings map[string]string, limit amount) []string {
	enough := s.higherLimit(w, settings, limit)
	if enough == "" {
		return nil
	}
	return []string{fmt.Sprintf("%s %s, but it may need %s if all its tables fill up: raise %smemory-limit, or lower the settings that docs/operating.md adds up",
		LowMemory, limit, enough, prefix)}
}

// higherLimit returns a limit that is enough by the sidecar's own sum. It returns "" if this one is, or if the settings are unknown.
func (s *template) higherLimit(w *podOptions, settings map[string]string, limit amount) amount {
	if !limit.above("0") || len(w.configMaps) > 0 {
		return ""
	}
	c := load(settings, memorySettings...)
	c.IdempotencyKeysFile = config.File(settings["IDEMPOTENCY_KEYS_FILE"]) // load would open it, but it is in the pod
	var given []string
	for _, name := range memorySettings {
		given = append(given, name+"="+settings[name])
	}
	bytes, _ := limit.value().Float64()
	has := config.Memory{
		Limit: max(1, config.UsableMemory(int64(min(bytes, 1<<50)))),
		// A Secret may name a shared store, and then STATE_DIR holds no ids.
		HoldsState: slices.ContainsFunc(s.Volumes, isInMemory) && !w.hasSources(),
	}
	needed := c.FitMemory(given, has)
	if needed <= has.Limit {
		return ""
	}
	return amount(fmt.Sprintf("%dMi", config.ContainerLimit(needed)))
}

func isInMemory(volume map[string]any) bool {
	dir, _ := volume["emptyDir"].(map[string]any)
	return dir["medium"] == "Memory"
}
