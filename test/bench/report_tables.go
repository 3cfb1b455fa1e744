package main

import (
	"fmt"
	"io"
	"slices"
	"strings"
)

// writeLatency writes what Oncegate adds to the median request, with the null broker.
func writeLatency(out io.Writer, all map[string]*lines) error {
	fmt.Fprint(out, "| batch | without Oncegate | with Oncegate, idempotence on | with Oncegate, idempotence off |\n|---|---|---|---|\n")
	l := all["sizes"]
	for _, size := range l.sizes() {
		open := l.open(size)
		fmt.Fprintf(out, "| %s |", sizeName(size))
		for _, name := range []string{"direct", "track", "stamp"} {
			fmt.Fprintf(out, " %.1f ms |", open.median(open.index(name), (*measurement).p50)/1e3)
		}
		fmt.Fprintln(out)
	}
	return nil
}

// writeThroughput writes the messages per second of each client, with real Kafka.
func writeThroughput(out io.Writer, all map[string]*lines) error {
	fmt.Fprint(out, "| client | idempotence | messages/s without Oncegate | messages/s with Oncegate | ratio |\n|---|---|---|---|---|\n")
	runs := all["real"].real
	var clients []string
	for _, r := range runs {
		if !slices.Contains(clients, r.Client) {
			clients = append(clients, r.Client)
		}
	}
	for _, client := range clients {
		for _, plain := range []bool{false, true} {
			rates := make(map[string][]float64)
			for _, r := range runs {
				if r.Client == client && r.Plain == plain {
					rates[r.Subject] = append(rates[r.Subject], r.rate())
				}
			}
			idempotence := "on"
			if plain {
				idempotence = "off"
			}
			ratio := spread(rates["track"], rates["direct"]) // before middle sorts them
			fmt.Fprintf(out, "| %s | %s | %.0f | %.0f | %s |\n", client, idempotence, middle(rates["direct"]), middle(rates["track"]), ratio)
		}
	}
	return nil
}

// writeReference compares Oncegate at full load with the reference for each size of batches.
func writeReference(out io.Writer, all map[string]*lines) error {
	fmt.Fprint(out, "| batch | reference | throughput, *track* | *stamp* | CPU time, *track* | *stamp* | throughput of *stamp* with `STATE_DIR`, to that without |\n|---|---|---|---|---|---|---|\n")
	for _, size := range all["sizes"].sizes() {
		t, base := all["sizes"].closed(size), referenceFor(size)
		fmt.Fprintf(out, "| %s | `%s` |", sizeName(size), base)
		for _, of := range []figure{(*measurement).bytesPerSecond, (*measurement).cpuPerGB} {
			for _, name := range []string{"track", "stamp"} {
				fmt.Fprintf(out, " %s |", t.ratio(t.index(name), t.index(base), of))
			}
		}
		fmt.Fprintf(out, " %s |\n", t.ratio(t.index("journal"), t.index("stamp"), (*measurement).bytesPerSecond))
	}
	return nil
}

// spread returns the quotient of the medians, with the lowest and the highest ratio of a round.
func spread(a, b []float64) string {
	var ratios []float64
	for i := range min(len(a), len(b)) {
		ratios = append(ratios, a[i]/b[i])
	}
	if len(ratios) == 0 {
		return "not measured"
	}
	slices.Sort(ratios)
	return fmt.Sprintf("%.2f (%.2f–%.2f)", middle(slices.Clone(a))/middle(slices.Clone(b)), ratios[0], ratios[len(ratios)-1])
}

func writeConnections(out io.Writer, all map[string]*lines) error {
	l := all["connections"]
	fmt.Fprint(out, "| connections | KiB for each idle one, *track* |"+growthHead+"|---|---|"+growthRule)
	for _, n := range values(l, func(m *measurement) int { return m.Connections }) {
		i := slices.IndexFunc(l.memory, func(m memory) bool { return m.Count == n && m.Subject == "track" })
		if i < 0 {
			return fmt.Errorf("the memory of %d connections is not measured", n)
		}
		fmt.Fprintf(out, "| %d | %.0f |", n, l.memory[i].each()/1024)
		writeGrowth(out, l.table(func(m *measurement) bool { return m.Connections == n }))
	}
	return nil
}

func writePartitions(out io.Writer, all map[string]*lines) error {
	l := all["partitions"]
	fmt.Fprint(out, "| partitions in a request |"+growthHead+"|---|"+growthRule)
	title := func(m *measurement) string {
		if m.Workload == realPartitionsRow {
			return fmt.Sprintf("%d, with real Kafka", m.Partitions)
		}
		return fmt.Sprint(m.Partitions)
	}
	for _, row := range values(l, title) {
		fmt.Fprintf(out, "| %s |", row)
		writeGrowth(out, l.table(func(m *measurement) bool { return title(m) == row }))
	}
	return nil
}

const (
	growthHead = " CPU µs for a request, `frame` | *track* | *stamp* | throughput to `frame`, *track* | *stamp* |\n"
	growthRule = "---|---|---|---|---|\n"
)

// writeGrowth ends a row with the columns of growthHead.
func writeGrowth(out io.Writer, t *table) {
	for _, name := range []string{"frame", "track", "stamp"} {
		if i := t.index(name); i >= 0 {
			fmt.Fprintf(out, " %.0f |", t.median(i, (*measurement).cpuPerRequest))
		} else {
			fmt.Fprint(out, " – |")
		}
	}
	for _, name := range []string{"track", "stamp"} {
		fmt.Fprintf(out, " %s |", t.ratio(t.index(name), t.index("frame"), (*measurement).bytesPerSecond))
	}
	fmt.Fprintln(out)
}

func writeProducers(out io.Writer, all map[string]*lines) error {
	fmt.Fprint(out, "| producers × partitions | MiB before | MiB after | bytes each |\n|---|---|---|---|\n")
	for _, m := range all["producers"].memory {
		if m.Subject == "track" {
			fmt.Fprintf(out, "| %d | %.1f | %.1f | %.0f |\n", m.Count, mib(m.Rest), mib(m.After), m.each())
		}
	}
	return nil
}

// writeRuns writes how each of the figures was measured.
func writeRuns(out io.Writer, all map[string]*lines) error {
	fmt.Fprint(out, "| command | revision | load average before |\n|---|---|---|\n")
	for _, what := range reported {
		if l := all[what]; l != nil {
			lastMinute, _, _ := strings.Cut(l.circumstances.Load, " ")
			fmt.Fprintf(out, "| `%s` | %s | %s |\n", l.circumstances.Command, l.circumstances.Revision, lastMinute)
		}
	}
	return nil
}

// writeMachines names each machine that has measured something.
func writeMachines(out io.Writer, all map[string]*lines) error {
	var machines []string
	for _, what := range reported {
		if l := all[what]; l != nil && !slices.Contains(machines, l.circumstances.Machine) {
			machines = append(machines, l.circumstances.Machine)
			fmt.Fprintf(out, "Measured on %s.\n", l.circumstances.Machine)
		}
	}
	return nil
}
