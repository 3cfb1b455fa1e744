package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"

	"go.uber.org/zap"

	"github.com/oncegate/oncegate/internal/certs"
	"github.com/oncegate/oncegate/internal/config"
	"github.com/oncegate/oncegate/internal/journal"
	"github.com/oncegate/oncegate/internal/records"
	"github.com/oncegate/oncegate/proxy/keyed"
)

func keyConfig(cfg *config.Config, log *zap.Logger) keyed.Config {
	keys := keyed.Config{Window: cfg.IdempotencyWindow, Bytes: int64(cfg.IdempotencyBytes), Rebuild: bool(cfg.IdempotencyRebuild)}
	if cfg.StateDir != "" {
		keys.Journal = journal.Config{Dir: filepath.Join(cfg.StateDir, "keys"), Fsync: bool(cfg.StateFsync), Log: log}
	}
	if cfg.HasKeyRules() {
		keys.Rules = keyRules(cfg.IdempotencyKeys)
	}
	return keys
}

// keyRules never returns nil.
func keyRules(from config.KeyRules) []keyed.Rule {
	by := map[string]records.By{"header": records.ByHeader, "key": records.ByKey, "content": records.ByContent, "parts": records.ByParts}
	rules := make([]keyed.Rule, len(from))
	for i, r := range from {
		rules[i] = keyed.Rule{
			Topics: string(r.Topics), By: by[r.By], Header: r.Header, Parts: r.Parts, Observe: !r.Enforce, Deliveries: string(r.Deliveries),
			Window: r.Window, RejectConflicts: r.RejectConflicts, RejectMissing: r.RejectMissing,
		}
		if r.OnCompacted {
			rules[i].Parts += records.EnforceCompacted
		}
	}
	return rules
}

// logKeyRules logs each rule with all its options. window is IDEMPOTENCY_WINDOW.
func logKeyRules(rules config.KeyRules, window time.Duration, log *zap.Logger) {
	for i, r := range rules {
		conflict, missing := "drop", "store"
		if r.RejectConflicts {
			conflict = "reject"
		}
		if r.RejectMissing {
			missing = "reject"
		}
		// The logger limits equal messages, so each has its number.
		log.Info(fmt.Sprintf("rule %d for idempotency keys", i+1), zap.Stringer("rule", r),
			zap.String("window", config.FormatDuration(cmp.Or(r.Window, window))), zap.String("conflict", conflict), zap.String("missing", missing))
	}
}

// watchKeyRules passes the rules in IDEMPOTENCY_KEYS_FILE on whenever they change, until ctx
// ends. As long as the file can't be used, nothing changes.
func watchKeyRules(ctx context.Context, cfg *config.Config, use func([]keyed.Rule), log *zap.Logger) {
	file, current := string(cfg.IdempotencyKeysFile), cfg.IdempotencyKeys
	read := func() (config.KeyRules, error) {
		rules, err := config.ReadKeyRules(os.Environ())
		if rules.NeedRegistry() && len(cfg.SchemaRegistryURL) == 0 {
			return nil, errors.New("avro: needs the Schema Registry, whose settings did not work at the start: repair them, and restart Oncegate")
		}
		return rules, err
	}
	var cached certs.Cached[config.KeyRules]
	var warned string
	ticker := time.NewTicker(time.Second)
	defer ticker.Stop()
	for {
		err := cached.Refresh(read, file)
		switch {
		case err == nil:
			warned = ""
			if !slices.Equal(cached.Value, current) {
				current = cached.Value
				use(keyRules(current))
				log.Info("IDEMPOTENCY_KEYS_FILE has changed; the new rules are used", zap.Stringer("rules", current))
				logKeyRules(current, cfg.IdempotencyWindow, log)
				for _, w := range current.Warnings() {
					log.Warn(w)
				}
			}
		case warned != err.Error():
			warned = err.Error()
			log.Error("IDEMPOTENCY_KEYS_FILE has changed and can't be used; the rules read before stay", zap.Error(err))
		}
		select {
		case <-ctx.Done():
			return
		case <-ticker.C:
		}
	}
}
