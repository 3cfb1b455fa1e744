package chart

import (
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// metric is a metric in the table of docs/reference/metrics.md, which is made from the code.
type metric struct {
	kind   string
	labels []string
}

var (
	row      = regexp.MustCompile("(?m)^\\| `(oncegate_[a-z_]+)` \\| (\\w+) \\| ([^|]*) \\|")
	word     = regexp.MustCompile(`[a-z_]+`)
	used     = regexp.MustCompile(`\b(oncegate_[a-z_]+)(\{[^}]*\})?`)
	matcher  = regexp.MustCompile(`([a-z_]+) *(?:=~|!~|!=|=)`)
	grouping = regexp.MustCompile(`\b(?:by|on) \(([^)]*)\)`)
	ofWhole  = regexp.MustCompile(`_(bucket|sum|count)$`)
)

// added are labels that Prometheus adds, by the PodMonitors of the chart.
var added = []string{"namespace", "pod", "container"}

func documented(t *testing.T) map[string]metric {
	t.Helper()
	text, err := os.ReadFile("../../docs/reference/metrics.md")
	if err != nil {
		t.Fatal(err)
	}
	all := make(map[string]metric)
	for _, r := range row.FindAllStringSubmatch(string(text), -1) {
		all[r[1]] = metric{kind: r[2], labels: word.FindAllString(r[3], -1)}
	}
	if len(all) < 30 {
		t.Fatalf("only %d metrics are documented", len(all))
	}
	return all
}

// The dashboard and the alerts use only metrics and labels that exist.
func TestMetricsExist(t *testing.T) {
	all := documented(t)
	asked := make(map[string]bool)
	for _, path := range []string{"files/dashboard.json", "files/rules.yaml"} {
		for _, query := range queries(t, path) {
			labels := append([]string{"le"}, added...)
			for _, u := range used.FindAllStringSubmatch(query, -1) {
				name := u[1]
				m, ok := all[name]
				if !ok {
					name = ofWhole.ReplaceAllString(name, "")
					m, ok = all[name]
					ok = ok && m.kind == "histogram"
				}
				if !ok {
					t.Errorf("%s: %s does not exist", path, u[1])
					continue
				}
				asked[name] = true
				labels = append(labels, m.labels...)
				for _, l := range matcher.FindAllStringSubmatch(u[2], -1) {
					if !slices.Contains(m.labels, l[1]) && !slices.Contains(added, l[1]) {
						t.Errorf("%s: %s has no label %s", path, name, l[1])
					}
				}
			}
			for _, g := range grouping.FindAllStringSubmatch(query, -1) {
				for _, l := range word.FindAllString(g[1], -1) {
					if !slices.Contains(labels, l) {
						t.Errorf("%s: %s is not a label in %s", path, l, query)
					}
				}
			}
		}
	}
	if len(asked) < 20 {
		t.Errorf("only %d metrics are used", len(asked))
	}
}

// queries returns the expressions in a file. Grafana's variables stay in them.
func queries(t *testing.T, path string) (all []string) {
	t.Helper()
	text, err := os.ReadFile(chartDir + path)
	if err != nil {
		t.Fatal(err)
	}
	find := regexp.MustCompile(`"expr": "(.*)"`)
	if strings.HasSuffix(path, ".yaml") {
		find = regexp.MustCompile(`(?m)^ +expr: (?:\|\n)?((?:.|\n {10})*)`)
	}
	for _, m := range find.FindAllStringSubmatch(string(text), -1) {
		all = append(all, strings.ReplaceAll(m[1], `\"`, `"`))
	}
	if len(all) < 9 {
		t.Fatalf("only %d queries in %s", len(all), path)
	}
	return all
}
