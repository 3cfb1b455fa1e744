package alerts

import (
	"bytes"
	"encoding/json"
	"errors"
	"io"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"go.yaml.in/yaml/v3"
)

// gatewayJob is the job that the operator makes of the gateway's PodMonitor.
const gatewayJob = "oncegate/oncegate-gateway"

// chart is what Helm renders for Prometheus and Grafana.
type chart struct {
	groups   []any  // of rules
	interval string // of the scrapes
	panels   []panel
}

type panel struct {
	Title   string
	Targets []struct{ Expr string }
	Panels  []panel // of a row
}

func render(t *testing.T) (c chart) {
	tools, err := exec.CommandContext(t.Context(), "../chart/tools.sh").Output()
	must(t, err)
	helm := filepath.Join(strings.TrimSpace(string(tools)), "helm")
	text, err := exec.CommandContext(t.Context(), helm, "template", "oncegate", "../../charts/oncegate", "--kube-version", "1.37.2",
		"--set", "image.repository=oncegate,gateway.enabled=true,upstream.brokers={kafka:9092}",
		"--namespace", "oncegate", "--set", "metrics.rules.enabled=true,metrics.dashboard.enabled=true,metrics.podMonitor.enabled=true").Output()
	must(t, err)
	for objects := yaml.NewDecoder(bytes.NewReader(text)); ; {
		var o struct {
			Data map[string]string
			Spec struct {
				Groups    []any
				Endpoints []struct{ Interval string } `yaml:"podMetricsEndpoints"`
			}
		}
		err := objects.Decode(&o)
		if errors.Is(err, io.EOF) {
			return c
		}
		must(t, err)
		c.groups = append(c.groups, o.Spec.Groups...)
		for _, e := range o.Spec.Endpoints {
			c.interval = e.Interval
		}
		if text, ok := o.Data["oncegate.json"]; ok {
			var dashboard panel
			must(t, json.Unmarshal([]byte(text), &dashboard))
			for _, p := range dashboard.Panels {
				c.panels = append(append(c.panels, p), p.Panels...)
			}
		}
	}
}

// asGrafana fills in the dashboard's variables.
func asGrafana(query, namespace string) string {
	return strings.NewReplacer("$namespace", namespace, "$pod", ".*", "$__rate_interval", "2m", "$__range", "1h").Replace(query)
}
