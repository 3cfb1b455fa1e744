package main

import (
	"fmt"
	"io"
	"slices"
	"text/tabwriter"
)

// table holds measurements of all subjects under one load, by round.
type table struct {
	subjects []*subject
	rows     [][]measurement
}

type figure = func(*measurement) float64

// index returns the index of a subject, or −1 if it isn't measured.
func (t *table) index(name string) int {
	return slices.IndexFunc(t.subjects, func(s *subject) bool { return s.name == name })
}

// median returns the median of a subject's figures, or 0 if it isn't measured.
func (t *table) median(i int, of figure) float64 {
	if i < 0 {
		return 0
	}
	var all []float64
	for r := range t.rows[i] {
		all = append(all, of(&t.rows[i][r]))
	}
	return middle(all)
}

// middle returns the median, and sorts its argument.
func middle(all []float64) float64 {
	if len(all) == 0 {
		return 0
	}
	slices.Sort(all)
	return (all[(len(all)-1)/2] + all[len(all)/2]) / 2
}

// ratios returns the ratio for each round, sorted.
func (t *table) ratios(i, base int, of figure) []float64 {
	var all []float64
	if i < 0 || base < 0 {
		return nil
	}
	for r := range t.rows[i] {
		if b := of(&t.rows[base][r]); b > 0 {
			all = append(all, of(&t.rows[i][r])/b)
		}
	}
	slices.Sort(all)
	return all
}

// ratio returns the median of the ratios, with the lowest and the highest.
func (t *table) ratio(i, base int, of figure) string {
	all := t.ratios(i, base, of)
	if len(all) == 0 || all[len(all)-1] == 0 {
		return "–"
	}
	return withRange(all)
}

// withRange returns the median of some ratios, with the lowest and the highest.
func withRange(ratios []float64) string {
	return fmt.Sprintf("%.2f (%.2f–%.2f)", middle(ratios), slices.Min(ratios), slices.Max(ratios))
}

// print writes a line for each subject.
func (t *table) print(out io.Writer) error {
	if len(t.subjects) == 0 {
		return nil
	}
	direct, name := t.index("direct"), referenceFor(t.rows[0][0].BatchBytes)
	frame := t.index(name)
	w := tabwriter.NewWriter(out, 0, 0, 2, ' ', 0)
	fmt.Fprintf(w, "\t\t\tto direct\tto %s\t\t\t\tCPU\t\tpeak\n", name)
	fmt.Fprintln(w, "\tMB/s\trequests/s\tthroughput\tthroughput\tp50\tp99\tCPU/GB\ts/GB\tµs/request\tMiB\tp50 µs\tp99 µs")
	for i, s := range t.subjects {
		rate := (*measurement).bytesPerSecond
		fmt.Fprintf(w, "%s\t%.1f\t%.0f\t%s\t%s\t%s\t%s\t%s", s.name, t.median(i, rate)/1e6, t.median(i, (*measurement).requestsPerSecond),
			t.ratio(i, direct, rate), t.ratio(i, frame, rate), t.ratio(i, frame, (*measurement).p50), t.ratio(i, frame, (*measurement).p99), t.ratio(i, frame, (*measurement).cpuPerGB))
		if s.proc == nil {
			fmt.Fprint(w, "\t–\t–\t–")
		} else {
			rss := func(m *measurement) float64 { return float64(m.PeakRSS) / (1 << 20) }
			fmt.Fprintf(w, "\t%.2f\t%.2f\t%.0f", t.median(i, (*measurement).cpuPerGB), t.median(i, (*measurement).cpuPerRequest), t.median(i, rss))
		}
		fmt.Fprintf(w, "\t%.0f\t%.0f\n", t.median(i, (*measurement).p50), t.median(i, (*measurement).p99))
	}
	return w.Flush()
}
