package cli

import (
	"strings"

	"go.uber.org/zap"

	"github.com/oncegate/oncegate/cmd/oncegate/internal/inject"
	"github.com/oncegate/oncegate/cmd/oncegate/internal/telemetry"
	"github.com/oncegate/oncegate/internal/config"
	"github.com/oncegate/oncegate/internal/report/notice"
)

// podWarnings is the variable that holds the injector's warnings about the pod, one on each line. Every
// injected sidecar has it, even if it is empty.
const podWarnings = "POD_WARNINGS"

// warnOfPod repeats the injector's warnings in the log and on the status page.
func warnOfPod(env config.Environ, page *telemetry.Warnings, log *zap.Logger) {
	for line := range strings.Lines(env.Get(podWarnings)) {
		// The injector can't read files and Secrets, so one warning is left to fitMemory.
		line = strings.TrimSpace(line)
		if line == "" || strings.Contains(line, inject.LowMemory) {
			continue
		}
		warn(page, log, "pod: "+line, telemetry.Warning{Kind: notice.PodWarned, Detail: line, IsHarmless: !strings.Contains(line, inject.NoEffect)})
	}
}
