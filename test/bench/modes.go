package main

import (
	"encoding/json"
	"fmt"
	"io"
	"slices"
)

// roundsPerStart is how often the same processes are measured by runModes.
const roundsPerStart = 5

// runModes compares Oncegate's modes with each other. They differ by a few percent, and so do two
// processes of the same program. So all processes start anew b.rounds times, and take turns to
// go first.
func (b *bench) runModes() error {
	crowd := b.base()
	crowd.Connections = crowded
	loads := append(b.sized(), crowd)

	var got lines
	for start := range b.rounds {
		if err := b.startAll("track,stamp,journal", max(crowded, b.conns)); err != nil {
			return err
		}
		first := start % len(b.subjects)
		b.subjects = slices.Concat(b.subjects[first:], b.subjects[:first])
		for _, l := range loads {
			// The first round only warms up: Oncegate gets its memory and its producer ids.
			warming, measuring := *b, *b
			warming.rounds, warming.json = 1, json.NewEncoder(io.Discard)
			measuring.rounds = roundsPerStart
			if _, err := warming.interleave("modes", l); err != nil {
				return err
			}
			t, err := measuring.interleave("modes", l)
			if err != nil {
				return err
			}
			got.measured = append(got.measured, slices.Concat(t.rows...)...)
		}
		b.stopAll()
	}
	fmt.Fprintln(b.out)
	return writeModes(b.out, map[string]*lines{"modes": &got})
}

// writeModes writes a row for each load, and a column for each goal that is about the modes.
func writeModes(out io.Writer, all map[string]*lines) error {
	type shape struct{ bytes, connections int }
	shapeOf := func(m *measurement) shape { return shape{m.BatchBytes, m.Connections} }
	head, rule := "| batch | connections |", "|---|---|"
	for _, g := range modeGoals {
		head, rule = fmt.Sprintf("%s %s |", head, g.what), rule+"---|"
	}
	fmt.Fprintf(out, "%s MiB at the peak, *track* / *stamp* / with a journal |\n%s---|\n", head, rule)
	for _, s := range values(all["modes"], shapeOf) {
		t := all["modes"].table(func(m *measurement) bool { return shapeOf(m) == s })
		fmt.Fprintf(out, "| %s | %d |", sizeName(s.bytes), s.connections)
		for _, g := range modeGoals {
			fmt.Fprintf(out, " %s |", g.ratio(t))
		}
		peak := func(name string) float64 {
			return t.median(t.index(name), func(m *measurement) float64 { return float64(m.PeakRSS) / (1 << 20) })
		}
		fmt.Fprintf(out, " %.0f / %.0f / %.0f |\n", peak("track"), peak("stamp"), peak("journal"))
	}
	return nil
}

// modeGoals compare Oncegate's modes with each other.
var modeGoals = []goal{
	{what: "*stamp* vs *track*: throughput", subject: "stamp", base: "track", of: (*measurement).bytesPerSecond, limit: 0.95, least: true},
	{what: "*stamp* with a journal vs without: throughput", subject: "journal", base: "stamp", of: (*measurement).bytesPerSecond, limit: 0.95, least: true},
	{what: "*stamp* with a journal vs without: p99", subject: "journal", base: "stamp", of: (*measurement).p99, limit: 1.10},
}
