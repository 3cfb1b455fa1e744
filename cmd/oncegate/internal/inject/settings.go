package inject

import (
	"errors"
	"strings"

	"github.com/oncegate/oncegate/internal/config"
)

// checkSettings returns an error if the sidecar certainly can't start with these settings.
func checkSettings(w *podOptions, settings map[string]string) error {
	faults := config.FaultsElsewhere(settings, !w.hasSources())
	if len(faults) == 0 {
		return nil
	}
	return errors.New("the sidecar would not start with the settings of the pod and the chart: " + strings.Join(faults, "; "))
}

// hasSources reports whether the sidecar gets settings from a ConfigMap or a Secret.
func (w *podOptions) hasSources() bool { return len(w.configMaps)+len(w.secrets) > 0 }

// allKnown reports whether checkSettings sees all that the sidecar needs at its start.
func allKnown(w *podOptions, settings map[string]string) bool {
	for name, value := range settings {
		if strings.HasSuffix(name, "_FILE") || strings.Contains(value, "$(") {
			return false
		}
	}
	return !w.hasSources() && w.settings["STATE_DIR"] == ""
}
