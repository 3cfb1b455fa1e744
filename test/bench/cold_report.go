package main

import (
	"fmt"
	"io"
	"slices"
	"strings"
)

// coldLine is a line of the results of cold: one burst of one subject.
type coldLine struct {
	Workload string `json:"workload"`
	cell
	Subject       string      `json:"subject"`
	Partitions    int         `json:"partitions"`
	Round         int         `json:"round"`
	Failed        int         `json:"failed"` // records without a success
	Wait          percentiles `json:"wait"`
	MetadataBytes int64       `json:"metadata_bytes"` // from the start of Oncegate and producer on
	Questions     int64       `json:"questions"`      // all requests to Kafka but Produce
}

// maxGrowth is how many times the bytes may grow for ten times the partitions. It leaves room for
// one more refresh. Growth with the square would be 100.
const maxGrowth = 1.5 * manyPartitions / fewPartitions

// coldMedians returns the medians of the rounds of one subject, and the sum of their failures.
func coldMedians(all []coldLine, c cell, subject string, partitions int) (m coldLine) {
	var p50, p99, bytes, questions []float64
	for _, l := range all {
		if l.cell == c && l.Subject == subject && l.Partitions == partitions {
			p50 = append(p50, l.Wait.P50)
			p99 = append(p99, l.Wait.P99)
			bytes = append(bytes, float64(l.MetadataBytes))
			questions = append(questions, float64(l.Questions))
			m.Failed += l.Failed
		}
	}
	m.Wait = percentiles{middle(p50), middle(p99)}
	m.MetadataBytes, m.Questions = int64(middle(bytes)), int64(middle(questions))
	return m
}

// judgeCold says whether a subject meets its goals. base is the same burst without a rule.
func judgeCold(few, many, base coldLine) string {
	var misses []string
	if base.Wait.P50 > 0 && (many.Wait.P50 > 2*base.Wait.P50 || many.Wait.P99 > 2*base.Wait.P99) {
		misses = append(misses, "over twice the wait without a rule")
	}
	if float64(many.MetadataBytes) > maxGrowth*float64(few.MetadataBytes) {
		misses = append(misses, "bytes grow faster than partitions")
	}
	if failed := few.Failed + many.Failed; failed > 0 {
		misses = append(misses, fmt.Sprint(failed, " without a success"))
	}
	switch {
	case len(misses) > 0:
		return verdict(false) + ": " + strings.Join(misses, ", ")
	case base.Wait.P50 == 0:
		return "not judged without the rule none"
	}
	return verdict(true)
}

// writeCold writes the table for details.txt. Waits are p50 / p99 in milliseconds.
func writeCold(out io.Writer, all map[string]*lines) error {
	fmt.Fprintf(out, "| client | subject | wait, %[1]d partitions | %[2]d | metadata KB, %[1]d partitions | %[2]d | questions, %[1]d partitions | %[2]d |\n|%[3]s\n",
		fewPartitions, manyPartitions, strings.Repeat("---|", 8))
	colds := all[cold].colds
	for _, l := range coldRows(colds) {
		few, many := coldMedians(colds, l.cell, l.Subject, fewPartitions), coldMedians(colds, l.cell, l.Subject, manyPartitions)
		fmt.Fprintf(out, "| %v | %s | %v | %v | %.1f | %.1f | %d | %d |\n", l.cell, l.Subject, few.Wait, many.Wait,
			float64(few.MetadataBytes)/1e3, float64(many.MetadataBytes)/1e3, few.Questions, many.Questions)
	}
	return nil
}

// coldRows returns one line of each cell and subject.
func coldRows(all []coldLine) []coldLine {
	return slices.DeleteFunc(slices.Clone(all), func(l coldLine) bool { return l.Round > 0 || l.Partitions != manyPartitions })
}

// writeColdDetails is writeCold, and then the goals.
func writeColdDetails(out io.Writer, all map[string]*lines) error {
	fmt.Fprint(out, "Waits are p50 / p99 in ms. Each figure is the median of the rounds.\n\n")
	if err := writeCold(out, all); err != nil {
		return err
	}
	fmt.Fprintln(out)
	colds := all[cold].colds
	for _, l := range coldRows(colds) {
		if l.Subject == alone {
			continue
		}
		few, many := coldMedians(colds, l.cell, l.Subject, fewPartitions), coldMedians(colds, l.cell, l.Subject, manyPartitions)
		fmt.Fprintf(out, "%v, %s: %s\n", l.cell, l.Subject, judgeCold(few, many, coldMedians(colds, l.cell, noRule, manyPartitions)))
	}
	return nil
}
