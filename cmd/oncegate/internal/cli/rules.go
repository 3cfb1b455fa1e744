package cli

import (
	"fmt"
	"path/filepath"

	"go.uber.org/zap"

	"github.com/oncegate/oncegate/internal/config"
	"github.com/oncegate/oncegate/internal/kafka/records"
	"github.com/oncegate/oncegate/internal/store/journal"
	"github.com/oncegate/oncegate/proxy/ids/idtable"
)

func idConfig(cfg *config.Config, log *zap.Logger) idtable.Config {
	ids := idtable.Config{
		Window:  cfg.IdempotencyWindow,
		Bytes:   int64(cfg.IdempotencyBytes),
		MostIDs: cfg.MostIDs(),
		Rebuild: bool(cfg.IdempotencyRebuild),
	}
	if cfg.StateDir != "" {
		ids.Journal = journal.Config{Dir: filepath.Join(cfg.StateDir, "keys"), Fsync: bool(cfg.StateFsync), Log: log}
	}
	if cfg.HasRules() {
		ids.Rules = tableRules(cfg.IdempotencyKeys)
	}
	return ids
}

// tableRules never returns nil.
func tableRules(from config.Rules) []idtable.Rule {
	by := map[string]records.By{
		"header":  records.ByHeader,
		"key":     records.ByKey,
		"content": records.ByContent,
		"parts":   records.ByParts,
	}
	rules := make([]idtable.Rule, len(from))
	for i, r := range from {
		rules[i] = idtable.Rule{
			Topics:          string(r.Topics),
			By:              by[r.By],
			Header:          r.Header,
			Parts:           r.Parts,
			Observe:         !r.Enforce,
			Deliveries:      string(r.Deliveries),
			Window:          r.Window,
			RejectConflicts: r.RejectConflicts,
			KeepsConflicts:  r.KeepsConflicts(),
			RejectMissing:   r.RejectMissing,
			Compare:         r.Compare,
			Ignore:          r.Ignore,
			Precaution:      r.Precaution,
			OnCompacted:     r.OnCompacted,
			DeadLetter:      r.DeadLetter,
		}
	}
	return rules
}

// logRules logs each rule with its options.
func logRules(rules config.Rules, log *zap.Logger) {
	for i, r := range rules {
		fields := []zap.Field{zap.Stringer("rule", r), zap.String("window", config.FormatDuration(r.IDWindow()))}
		switch {
		case r.RejectConflicts:
			fields = append(fields, zap.String("conflict", "reject"))
		case r.DropConflicts:
			fields = append(fields, zap.String("conflict", "drop"))
		}
		missing := "store"
		if r.RejectMissing {
			missing = "reject"
		}
		// The logger samples equal messages, so each message includes the rule's number.
		log.Info(fmt.Sprintf("rule %d for idempotency keys", i+1), append(fields, zap.String("missing", missing))...)
	}
}
