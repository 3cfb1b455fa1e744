package telemetry

import (
	"flag"
	"fmt"
	"strings"
	"testing"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/testutil/promlint"

	"github.com/oncegate/oncegate/test/docs"
)

const (
	docFile = "../../../../docs/reference/metrics.md"
	begin   = "<!-- metrics:begin -->\n"
	end     = "<!-- metrics:end -->"
)

var update = flag.Bool("update", false, "write the table of metrics into docs/reference/metrics.md")

// The table in docs/reference/metrics.md agrees with the code.
func TestMetricsAreDocumented(t *testing.T) {
	var rows strings.Builder
	rows.WriteString("| metric | kind | labels | meaning |\n|---|---|---|---|\n")
	for _, m := range metrics {
		labels := strings.Join(m.labels, "`, `")
		if labels != "" {
			labels = "`" + labels + "`"
		}
		fmt.Fprintf(&rows, "| `oncegate_%s` | %s | %s | %s |\n", m.name, m.kind, labels, m.help)
	}
	docs.Check(t, docFile, begin, end, rows.String(), *update, "go test ./cmd/oncegate/internal/telemetry -update")
}

// No label has a value for each producer, topic or partition. The names follow Prometheus'
// rules.
func TestLabelsAreBounded(t *testing.T) {
	bounded := map[string]bool{
		"result": true, "tier": true, "version": true, "how": true,
		"client_id": true, // METRICS_CLIENT_IDS
		"code":      true, // Kafka's
		"rule":      true, // IDEMPOTENCY_KEYS
		"mode":      true, "conflict": true, "missing": true, "why": true, "level": true,
	}
	for _, m := range metrics {
		for _, l := range m.labels {
			if !bounded[l] {
				t.Errorf("%s has the label %s", m.name, l)
			}
		}
		if m.help == "" || (m.kind == histogram) != (m.distribution != nil) || (m.kind == histogram) == (m.values != nil) {
			t.Errorf("%s is incomplete", m.name)
		}
	}
	r := newRig(t, withRules(deciding))
	r.counted(0, 0)
	registry := prometheus.NewRegistry()
	registry.MustRegister(&collector{r.server})
	families, err := registry.Gather()
	if err != nil {
		t.Fatal(err)
	}
	if len(families) < len(metrics)-2 { // retries and errors: no client has had any
		t.Errorf("%d of %d metrics are told at rest", len(families), len(metrics))
	}
	problems, err := promlint.NewWithMetricFamilies(families).Lint()
	if err != nil {
		t.Fatal(err)
	}
	for _, p := range problems {
		t.Errorf("%s: %s", p.Metric, p.Text)
	}
}
