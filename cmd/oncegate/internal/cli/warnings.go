package cli

import (
	"context"
	"slices"
	"time"

	"go.uber.org/zap"

	"github.com/oncegate/oncegate/cmd/oncegate/internal/telemetry"
	"github.com/oncegate/oncegate/internal/config"
	"github.com/oncegate/oncegate/internal/report/notice"
)

// warn shows a warning on the status page, and logs it if it is new.
func warn(page *telemetry.Warnings, log *zap.Logger, cause string, w telemetry.Warning) {
	if !page.Show(cause, w) {
		return
	}
	fields := []zap.Field{zap.String("remedy", w.Advice())}
	if w.Topic != "" {
		fields = append(fields, zap.String("topic", w.Topic))
	}
	if w.Detail != "" {
		fields = append(fields, zap.String("detail", w.Detail))
	}
	w.Kind.LogShown(log, w.Value, fields...)
}

// warnOfAll replaces the warnings that have this cause, and logs them if they have changed. Their texts include
// what to do, so the log gets no remedy.
func warnOfAll(page *telemetry.Warnings, log *zap.Logger, cause string, all []telemetry.Warning) {
	if !page.Show(cause, all...) {
		return
	}
	for _, w := range all {
		w.Kind.LogShown(log, w.Value)
	}
}

// warnOfSettings shows the warnings of loadSettings until the next start. Those about rules are left to
// warnOfRules, since the rules may change.
func warnOfSettings(cfg *config.Config, texts []string, page *telemetry.Warnings, log *zap.Logger) {
	var all []telemetry.Warning
	ofRules := cfg.IdempotencyKeys.Warnings()
	for _, text := range texts {
		switch {
		case slices.Contains(ofRules, text):
		case config.IsMisspeltProtection(text):
			all = append(all, telemetry.Warning{Kind: notice.MisspeltProtection, Value: text})
		default:
			all = append(all, telemetry.Warning{Kind: notice.DoubtfulSetting, Value: text})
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
func warnOfRules(rules config.Rules, page *telemetry.Warnings, log *zap.Logger) {
	var all []telemetry.Warning
	for _, text := range rules.Warnings() {
		all = append(all, telemetry.Warning{Kind: notice.DoubtfulRule, Value: text})
	}
	warnOfAll(page, log, "rules", all)
}

// warnOfCertificate shows what is wrong with the certificate for clients. It returns at once. Until the
// certificate is renewed or ctx ends, it looks again in the background.
func warnOfCertificate(ctx context.Context, cfg *config.Config, page *telemetry.Warnings, log *zap.Logger) {
	var all []telemetry.Warning
	err := checkCertificate(cfg, func(text string) {
		all = append(all, telemetry.Warning{Kind: notice.CertificateForOtherName, Value: text})
	})
	if err != nil {
		all = append(all, telemetry.Warning{Kind: notice.CertificateInvalid, Value: err.Error()})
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
