package main

import (
	"fmt"
	"io"
	"slices"
	"strings"
)

// writeReal writes two lines for each client, with and without a producer id. A ratio is
// the quotient of two medians, so that it agrees with the columns beside it.
func writeReal(out io.Writer, l *lines) error {
	fmt.Fprint(out, "| client | producer id | records/s direct | through Oncegate | ratio | vs same client with a producer id | p99 ms direct | through Oncegate | Oncegate's CPU µs per record |\n|---|---|---|---|---|---|---|---|---|\n")
	var clients []string
	for _, r := range l.real {
		if !slices.Contains(clients, r.Client) {
			clients = append(clients, r.Client)
		}
	}
	for _, client := range clients {
		of := func(subject string, plain bool, f func(*realRun) float64) (all []float64) {
			for i := range l.real {
				if r := &l.real[i]; r.Client == client && r.Subject == subject && r.Plain == plain {
					all = append(all, f(r))
				}
			}
			return all
		}
		tracked := of("track", false, (*realRun).rate)
		for _, plain := range []bool{false, true} {
			id, to := "its own", "–"
			through := of("track", plain, (*realRun).rate)
			if plain {
				id, to = "stamped", spread(through, tracked)
			}
			direct := of("direct", plain, (*realRun).rate)
			ratio := spread(through, direct) // before middle sorts them
			p99 := func(r *realRun) float64 { return r.P99 }
			fmt.Fprintf(out, "| %s | %s | %.0f | %.0f | %s | %s | %.1f | %.1f | %.2f |\n", client, id, middle(direct), middle(through), ratio, to,
				middle(of("direct", plain, p99)), middle(of("track", plain, p99)), middle(of("track", plain, func(r *realRun) float64 { return r.CPU / float64(r.Records) * 1e6 })))
		}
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
	fmt.Fprint(out, "| connections | KiB per idle connection, frame proxy | Oncegate | CPU when idle | throughput vs frame proxy, *track* | *stamp* | p99 vs frame proxy, *track* |\n|---|---|---|---|---|---|---|\n")
	for _, n := range values(l, func(m *measurement) int { return m.Connections }) {
		t := l.table(func(m *measurement) bool { return m.Connections == n })
		var frame, track memory
		for _, m := range l.memory {
			if m.Count == n && m.Subject == "frame" {
				frame = m
			}
			if m.Count == n && m.Subject == "track" {
				track = m
			}
		}
		i, base := t.index("track"), t.index("frame")
		fmt.Fprintf(out, "| %d | %.1f | %.1f | %.2fm | %s | %s | %s |\n", n, frame.each()/1024, track.each()/1024, track.CPU*1e3,
			t.ratio(i, base, (*measurement).bytesPerSecond), t.ratio(t.index("stamp"), base, (*measurement).bytesPerSecond),
			t.ratio(i, base, (*measurement).p99))
	}
	return nil
}

func writePartitions(out io.Writer, all map[string]*lines) error {
	l := all["partitions"]
	fmt.Fprint(out, "| partitions per request | CPU µs per request, frame proxy | *track* | *stamp* | throughput vs frame proxy, *track* | *stamp* |\n|---|---|---|---|---|---|\n")
	for _, n := range values(l, func(m *measurement) int { return m.Partitions }) {
		t := l.table(func(m *measurement) bool { return m.Partitions == n })
		fmt.Fprintf(out, "| %d |", n)
		for _, name := range []string{"frame", "track", "stamp"} {
			fmt.Fprintf(out, " %.1f |", t.median(t.index(name), (*measurement).cpuPerRequest))
		}
		for _, name := range []string{"track", "stamp"} {
			fmt.Fprintf(out, " %s |", t.ratio(t.index(name), t.index("frame"), (*measurement).bytesPerSecond))
		}
		fmt.Fprintln(out)
	}
	return nil
}

func writeRetries(out io.Writer, all map[string]*lines) error {
	l := all["retries"]
	fmt.Fprint(out, "| batch | retries | requests/s, *track* | throughput vs frame proxy | CPU time vs frame proxy | broker's CPU time vs behind the frame proxy |\n|---|---|---|---|---|---|\n")
	for _, size := range l.sizes() {
		for _, share := range values(l, func(m *measurement) float64 { return m.RetryShare }) {
			t := l.table(func(m *measurement) bool { return m.BatchBytes == size && m.RetryShare == share })
			i, base := t.index("track"), t.index("frame")
			broker := func(m *measurement) float64 { return m.BrokerCP / float64(m.Requests) }
			fmt.Fprintf(out, "| %s | %.0f %% | %.0f | %s | %s | %.2f |\n", sizeName(size), share*100, t.median(i, (*measurement).requestsPerSecond),
				t.ratio(i, base, (*measurement).bytesPerSecond), t.ratio(i, base, (*measurement).cpuPerRequest), middle(t.ratios(i, base, broker)))
		}
	}
	return nil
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
	fmt.Fprint(out, "| command | revision | machine | load average before |\n|---|---|---|---|\n")
	var machines []string
	for _, what := range reported {
		c := all[what].circumstances
		m := c.Machine + "; " + c.Pinning
		if !slices.Contains(machines, m) {
			machines = append(machines, m)
		}
		lastMinute, _, _ := strings.Cut(c.Load, " ")
		fmt.Fprintf(out, "| `%s` | %s | %d | %s |\n", c.Command, c.Revision, slices.Index(machines, m)+1, lastMinute)
	}
	fmt.Fprintln(out)
	for i, m := range machines {
		fmt.Fprintf(out, "%d. %s.\n", i+1, m)
	}
	return nil
}
