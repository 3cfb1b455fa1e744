package main

import (
	"context"
	"slices"
	"time"

	"go.uber.org/zap"

	"github.com/oncegate/oncegate/cmd/oncegate/internal/telemetry"
	"github.com/oncegate/oncegate/internal/config"
	"github.com/oncegate/oncegate/internal/report/noticed"
)

// warn shows a warning on the status page, and logs it if it is new.
func warn(page *telemetry.Warnings, log *zap.Logger, cause string, w telemetry.Warning) {
	if !page.Show(cause, w) {
		return
	}
	fields := []zap.Field{zap.String("remedy", w.Remedy)}
	if w.Detail != "" {
		fields = append(fields, zap.String("detail", w.Detail))
	}
	log.Warn(w.What, append(fields, noticed.Field)...)
}

// warnOfAll replaces the warnings that have this cause, and logs them if they have changed. Their texts include
// what to do, so the log gets no remedy.
func warnOfAll(page *telemetry.Warnings, log *zap.Logger, cause string, all []telemetry.Warning) {
	if !page.Show(cause, all...) {
		return
	}
	for _, w := range all {
		log.Warn(w.What, noticed.Field)
	}
}

const settingRemedy = "unless that is intended, change the setting, and restart Oncegate"

// warnOfSettings shows the warnings of loadSettings until the next start. Those about rules are left to
// warnOfRules, since the rules may change.
func warnOfSettings(cfg *config.Config, texts []string, page *telemetry.Warnings, log *zap.Logger) {
	var all []telemetry.Warning
	ofRules := cfg.IdempotencyKeys.Warnings()
	for _, text := range texts {
		switch {
		case slices.Contains(ofRules, text):
		case config.IsMisspeltProtection(text):
			remedy := "Oncegate ignores this variable, so correct its name or remove it, and restart Oncegate"
			all = append(all, telemetry.Warning{What: text, Remedy: remedy, Level: telemetry.NotProtected})
		default:
			all = append(all, telemetry.Warning{What: text, Remedy: settingRemedy, Level: telemetry.Info})
		}
	}
	warnOfAll(page, log, "settings", all)
}

// misspeltProtection returns those warnings of loadSettings that fail check --strict.
func misspeltProtection(texts []string) []string {
	return slices.DeleteFunc(slices.Clone(texts), func(text string) bool { return !config.IsMisspeltProtection(text) })
}

// warnOfRules shows what is probably a mistake in the rules. It may be meant, so it does not change the verdict. If
// it is a mistake, another notice follows: the rule finds no topic, or no ids.
func warnOfRules(rules config.KeyRules, page *telemetry.Warnings, log *zap.Logger) {
	var all []telemetry.Warning
	for _, text := range rules.Warnings() {
		all = append(all, telemetry.Warning{What: text, Remedy: "unless that is intended, correct the rule", Level: telemetry.Info})
	}
	warnOfAll(page, log, "rules", all)
}

// warnOfCertificate shows what is wrong with the certificate for clients. It returns at once. Until the
// certificate is renewed or ctx ends, it looks again in the background.
func warnOfCertificate(ctx context.Context, cfg *config.Config, page *telemetry.Warnings, log *zap.Logger) {
	const remedy = "replace the files, which Oncegate reads again by itself"
	var all []telemetry.Warning
	err := checkCertificate(cfg, func(text string) {
		all = append(all, telemetry.Warning{What: text, Remedy: "unless the clients use another name, " + remedy, Level: telemetry.Info})
	})
	if err != nil {
		all = append(all, telemetry.Warning{What: err.Error(), Remedy: remedy, Level: telemetry.WritesFail})
	}
	warnOfAll(page, log, "certificate", all)
	if len(all) == 0 {
		return
	}
	go func() {
		select {
		case <-time.After(recheckInterval):
			warnOfCertificate(ctx, cfg, page, log)
		case <-ctx.Done():
		}
	}()
}
