package main

import (
	"fmt"
	"io"

	"github.com/oncegate/oncegate/test/bench/load"
)

// crowded is the number of connections in a crowd. All loads use one client id.
const crowded = 100

// edges are loads that take other ways through Oncegate than the usual one.
var edges = []struct {
	name   string
	change func(*load.Load)
}{
	{"100 connections with one client id, to one partition", func(l *load.Load) { l.Connections, l.Groups = crowded, 1 }},
	{"compressed batches of 100 KiB", func(l *load.Load) { l.BatchBytes, l.Compressed = 100<<10, true }},
	{"6,000 requests/s", func(l *load.Load) { l.Rate = 6000 }},
}

func (b *bench) runEdges() error {
	if err := b.startAll("direct,iocopy,frame,track,stamp,journal", max(crowded, b.conns)); err != nil {
		return err
	}
	for _, e := range edges {
		l := b.base()
		e.change(&l)
		t, err := b.interleave(e.name, l)
		if err != nil {
			return err
		}
		fmt.Fprintf(b.out, "\n%s\n", e.name)
		if err := t.print(b.out); err != nil {
			return err
		}
	}
	return nil
}

// writeEdges compares the throughput, or the latency if the rate is fixed.
func writeEdges(out io.Writer, all map[string]*lines) error {
	fmt.Fprint(out, "| load | figure | *track* vs frame proxy | *stamp* vs *track* | with a journal vs *stamp* |\n|---|---|---|---|---|\n")
	for _, name := range values(all["edges"], func(m *measurement) string { return m.Workload }) {
		t := all["edges"].table(func(m *measurement) bool { return m.Workload == name })
		what, of := "throughput", (*measurement).requestsPerSecond
		if t.rows[0][0].Rate > 0 {
			what, of = "p50", (*measurement).p50
		}
		ratio := func(a, b string) string { return t.ratio(t.index(a), t.index(b), of) }
		fmt.Fprintf(out, "| %s | %s | %s | %s | %s |\n", name, what, ratio("track", "frame"), ratio("stamp", "track"), ratio("journal", "stamp"))
	}
	t := all["edges"].table(func(m *measurement) bool { return m.Rate > 0 })
	p50 := func(name string) float64 { return t.median(t.index(name), (*measurement).p50) }
	fmt.Fprintf(out, "\nAt %.0f requests/s, the median request takes %.0f µs directly, %.0f µs through `io.Copy`, %.0f µs with *track* and %.0f µs with *stamp*.\n",
		t.rows[0][0].Rate, p50("direct"), p50("iocopy"), p50("track"), p50("stamp"))
	return nil
}
