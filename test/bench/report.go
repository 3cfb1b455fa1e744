package main

import (
	"bytes"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// runReport updates the tables of the pages in docs, and the plots, from the results.
func runReport(args []string) error {
	if len(args) > 0 {
		return fmt.Errorf("report takes no arguments")
	}
	root, err := moduleFolder()
	if err != nil {
		return err
	}
	all, err := readAll(root)
	if err != nil {
		return err
	}
	for page, blocks := range pages {
		file := filepath.Join(root, "docs", page)
		text, err := os.ReadFile(file)
		if err != nil {
			return err
		}
		if text, err = blocks.renew(text, all); err != nil {
			return fmt.Errorf("%s: %w", file, err)
		}
		if err := os.WriteFile(file, text, 0o644); err != nil {
			return err
		}
	}
	return plotAll(all, resultsOf(root, ""))
}

func readAll(root string) (map[string]*lines, error) {
	all := make(map[string]*lines)
	for _, what := range reported {
		l, err := readLines(resultsOf(root, what) + ".jsonl")
		if err != nil {
			return nil, err
		}
		all[what] = l
	}
	return all, nil
}

// blocks write the generated parts of a document. In the document, each stands between
// marks with its name.
type blocks map[string]func(io.Writer, map[string]*lines) error

// pages are the documents that show results.
var pages = map[string]blocks{
	"operating.md": {"sizing": writeSizing},
	"dev/measurements.md": {
		"latency": writeLatency, "throughput": writeThroughput, "ids": writeIDThroughput,
	},
	"../test/results/bench/details.txt": {
		"none": writeNone, "cost": writeCost, keyCost: writeKeyCost, "keys": writeKeySizes, "runs": writeRuns,
		waits: writeWaits, cold: writeCold,
	},
	"../test/results/bench/proxies.txt": {
		"modes": writeModes, "goals": writeGoals, "connections": writeConnections, "producers": writeProducers,
		"partitions": writePartitions, "edges": writeEdges, "retries": writeRetries,
	},
}

// renew returns the document with all blocks generated again.
func (b blocks) renew(text []byte, all map[string]*lines) ([]byte, error) {
	for name, write := range b {
		begin, end := []byte("<!-- bench:"+name+":begin -->\n"), []byte("<!-- bench:"+name+":end -->")
		from := bytes.Index(text, begin)
		to := bytes.Index(text, end)
		if from < 0 || to < from {
			return nil, fmt.Errorf("the marks of block %s are missing", name)
		}
		var block bytes.Buffer
		if err := write(&block, all); err != nil {
			return nil, fmt.Errorf("block %s: %w", name, err)
		}
		text = append(append(append([]byte{}, text[:from+len(begin)]...), block.Bytes()...), text[to:]...)
	}
	return text, nil
}

// goal is a limit for the ratio between the figures of two subjects.
type goal struct {
	what          string
	subject, base string
	of            figure
	limit         float64
	least         bool
	open          bool
	sizes         []int // nil: all
}

var goals = []goal{
	{what: "*track* vs frame proxy: throughput", subject: "track", base: "frame", of: (*measurement).bytesPerSecond, limit: 0.98, least: true},
	{what: "*track* vs frame proxy: CPU time", subject: "track", base: "frame", of: (*measurement).cpuPerGB, limit: 1.05},
	{what: "*track* vs a frame proxy that keeps frames: CPU time", subject: "track", base: "retained", of: (*measurement).cpuPerGB, sizes: []int{}},
	{what: "*track* vs frame proxy: p99", subject: "track", base: "frame", of: (*measurement).p99, limit: 1.10},
	{what: "*track* vs frame proxy: p99, open loop", subject: "track", base: "frame", of: (*measurement).p99, limit: 1.10, open: true},
	{what: "*stamp* vs frame proxy: throughput", subject: "stamp", base: "frame", of: (*measurement).bytesPerSecond, limit: 0.95, least: true},
	{what: "*track* vs haproxy: throughput", subject: "track", base: "haproxy", of: (*measurement).bytesPerSecond, limit: 1, least: true, sizes: []int{100 << 10, 1 << 20}},
	{what: "*track* vs haproxy: CPU time", subject: "track", base: "haproxy", of: (*measurement).cpuPerRequest, limit: 1, sizes: []int{1 << 10}},
	{what: "*track* vs kafka-proxy: throughput", subject: "track", base: "kafka-proxy", of: (*measurement).bytesPerSecond, limit: 5, least: true},
	{what: "frame proxy vs kafka-proxy: throughput", subject: "frame", base: "kafka-proxy", of: (*measurement).bytesPerSecond, sizes: []int{}},
	{what: "direct vs kafka-proxy: throughput", subject: "direct", base: "kafka-proxy", of: (*measurement).bytesPerSecond, sizes: []int{}},
	{what: "kafka-proxy vs *track*: CPU time", subject: "kafka-proxy", base: "track", of: (*measurement).cpuPerGB, limit: 0, least: true},
}

// writeGoals writes the ratios that have goals. Only the output of a run judges them.
func writeGoals(out io.Writer, all map[string]*lines) error {
	sizes := all["sizes"]
	fmt.Fprint(out, "| ratio |")
	for _, size := range sizes.sizes() {
		fmt.Fprintf(out, " %s |", sizeName(size))
	}
	fmt.Fprintf(out, "\n|---|%s\n", strings.Repeat("---|", len(sizes.sizes())))
	measured := values(sizes, func(m *measurement) string { return m.Subject })
	for _, g := range goals {
		if !slices.Contains(measured, g.subject) || !slices.Contains(measured, g.base) {
			continue
		}
		fmt.Fprintf(out, "| %s |", g.what)
		for _, size := range sizes.sizes() {
			t := sizes.closed(size)
			if g.open {
				t = sizes.open(size)
			}
			fmt.Fprintf(out, " %s |", g.ratio(t))
		}
		fmt.Fprintln(out)
	}
	return nil
}

func verdict(met bool) string {
	if met {
		return "met"
	}
	return "**missed**"
}

func (g *goal) asked() string {
	switch {
	case g.limit == 0:
		return ""
	case g.least:
		return fmt.Sprintf("≥ %.2f", g.limit)
	}
	return fmt.Sprintf("≤ %.2f", g.limit)
}

// ratio returns the median of the ratios within rounds, and the lowest and highest ratio.
func (g *goal) ratio(t *table) string {
	i, base := t.index(g.subject), t.index(g.base)
	if i < 0 || base < 0 {
		return "not measured"
	}
	return t.ratio(i, base, g.of)
}

// met returns the median of the ratios within rounds, the lowest and highest ratio, and
// whether the goal is met.
func (g *goal) met(t *table, size int) string {
	i, base := t.index(g.subject), t.index(g.base)
	if i < 0 || base < 0 {
		return "not measured"
	}
	ratios := t.ratios(i, base, g.of)
	got := middle(ratios)
	text := fmt.Sprintf("%.2f (%.2f–%.2f)", got, ratios[0], ratios[len(ratios)-1])
	asked := g.limit > 0 && len(g.sizes) == 0
	for _, s := range g.sizes {
		asked = asked || s == size
	}
	if !asked {
		return text
	}
	return text + ", " + verdict(g.least && got >= g.limit || !g.least && got <= g.limit)
}

func writeCost(out io.Writer, all map[string]*lines) error {
	track, err := modelOf("track", all)
	if err != nil {
		return err
	}
	stamp, err := modelOf("stamp", all)
	if err != nil {
		return err
	}
	track.print(out, &track, &stamp)
	return nil
}

func writeSizing(out io.Writer, all map[string]*lines) error {
	m, err := modelOf("track", all)
	if err != nil {
		return err
	}
	m.sizing(out)
	return nil
}

// writeNone compares with no proxy at all.
func writeNone(out io.Writer, all map[string]*lines) error {
	fmt.Fprint(out, "| batch | p50 direct | *track* | *stamp* | p99 direct | *track* | *stamp* | throughput vs direct, *track* | *stamp* |\n|---|---|---|---|---|---|---|---|---|\n")
	l := all["sizes"]
	for _, size := range l.sizes() {
		open, closed := l.open(size), l.closed(size)
		fmt.Fprintf(out, "| %s |", sizeName(size))
		for _, of := range []figure{(*measurement).p50, (*measurement).p99} {
			for _, name := range []string{"direct", "track", "stamp"} {
				fmt.Fprintf(out, " %.0f µs |", open.median(open.index(name), of))
			}
		}
		for _, name := range []string{"track", "stamp"} {
			fmt.Fprintf(out, " %s |", closed.ratio(closed.index(name), closed.index("direct"), (*measurement).bytesPerSecond))
		}
		fmt.Fprintln(out)
	}
	fmt.Fprint(out, "\nWith real Kafka:\n\n")
	return writeReal(out, all["real"])
}
