package cli

import (
	"context"
	"errors"
	"os"
	"slices"
	"time"

	"go.uber.org/zap"

	"github.com/oncegate/oncegate/cmd/oncegate/internal/telemetry"
	"github.com/oncegate/oncegate/internal/config"
	"github.com/oncegate/oncegate/internal/config/certs"
	"github.com/oncegate/oncegate/internal/report/notice"
)

// rulesFile watches IDEMPOTENCY_KEYS_FILE.
type rulesFile struct {
	env  config.Environ
	cfg  *config.Config
	use  func(config.Rules) error // is called when the rules have changed
	page *telemetry.Warnings
	log  *zap.Logger

	cached  certs.Cached[config.Rules]
	current config.Rules
	fault   string // the last error that was logged
}

// The causes of the warnings about the file.
const (
	brokenRules = "broken rules"
	noRules     = "no rules"
)

// followFiles checks the rules file once a second, and reads all files again at each SIGHUP. It
// returns when ctx ends.
func followFiles(ctx context.Context, hangups <-chan os.Signal, rules *rulesFile) {
	rules.current = rules.cfg.IdempotencyKeys
	rules.refresh()
	ticker := time.NewTicker(time.Second)
	defer ticker.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-ticker.C:
			rules.refresh()
		case <-hangups:
			certs.ReadAllAgain()
			rules.fault = "" // after SIGHUP, log the error again
			rules.refresh()
			rules.log.Info("SIGHUP: the files of rules, users and certificates are read again; a changed variable or UPSTREAM_PROPERTIES_FILE needs a restart",
				zap.Int("rules", len(rules.current)))
		}
	}
}

// refresh passes the rules to use if they have changed. While the file is invalid, the old rules
// stay.
func (f *rulesFile) refresh() {
	if f.cfg.IdempotencyKeysFile == "" {
		return
	}
	err := f.cached.Refresh(f.read, string(f.cfg.IdempotencyKeysFile))
	hasChanged := err == nil && !slices.Equal(f.cached.Value, f.current)
	if hasChanged {
		err = f.use(f.cached.Value)
	}
	if err != nil {
		f.warnOfFault(err)
		return
	}
	f.fault = ""
	if f.page.End(brokenRules) {
		f.log.Info("IDEMPOTENCY_KEYS_FILE can be used again")
	}
	if hasChanged {
		f.current = f.cached.Value
		f.log.Info("IDEMPOTENCY_KEYS_FILE has changed; the new rules are used", zap.Stringer("rules", f.current))
		logRules(f.current, f.log)
		warnOfRules(f.current, f.page, f.log)
	}
	f.warnIfEmpty()
}

func (f *rulesFile) read() (config.Rules, error) {
	rules, err := config.ReadRules(f.env)
	if rules.NeedRegistry() && len(f.cfg.SchemaRegistryURL) == 0 {
		return nil, errors.New("avro: needs the Schema Registry, whose settings did not work at the start: repair them, and restart Oncegate")
	}
	return rules, err
}

func (f *rulesFile) warnOfFault(err error) {
	if f.fault == err.Error() {
		return
	}
	f.fault = err.Error()
	w := telemetry.Warning{Kind: notice.RulesFileBroken, Detail: f.fault}
	f.page.Show(brokenRules, w)
	w.Kind.LogShown(f.log, "", zap.Error(err), zap.String("remedy", w.Advice()))
}

func (f *rulesFile) warnIfEmpty() {
	if len(f.current) > 0 {
		f.page.End(noRules)
		return
	}
	warn(f.page, f.log, noRules, telemetry.Warning{Kind: notice.RulesFileEmpty})
}
