package chart

import (
	"encoding/json"
	"regexp"
	"slices"
	"testing"
)

type panel struct {
	Type, Title, Description string
	Collapsed                bool
	Panels                   []panel
	Targets                  []struct{ Instant bool }
	FieldConfig              struct {
		Defaults struct {
			Color      struct{ Mode string }
			Thresholds struct{ Steps []any }
		}
		Overrides []any
	}
}

var oldWords = regexp.MustCompile(`(?i)\b(keys?|left out|records?)\b[^-]`)

// Grafana's own colours are green below 80, and red from there, whatever the number means.
func TestTheDashboardIsForSomebodyOnCall(t *testing.T) {
	var dashboard panel
	read(t, chartDir+"files/dashboard.json", json.Unmarshal, &dashboard)
	all := slices.Clone(dashboard.Panels)
	for _, p := range dashboard.Panels {
		all = append(all, p.Panels...)
	}
	for _, p := range all {
		config := p.FieldConfig.Defaults
		switch {
		case oldWords.MatchString(p.Title + ". " + p.Description + "."):
			t.Errorf("%q does not use the words of the manual", p.Title)
		case p.Type == "row":
			if !p.Collapsed {
				t.Errorf("the row %q is open", p.Title)
			}
		case config.Color.Mode == "" && len(p.FieldConfig.Overrides) == 0, config.Color.Mode == "thresholds" && len(config.Thresholds.Steps) < 2:
			t.Errorf("%q leaves its colours to Grafana", p.Title)
		case p.Type == "stat" && !p.Targets[0].Instant:
			t.Errorf("%q would keep the last value of a pod that is gone", p.Title)
		}
	}
}
