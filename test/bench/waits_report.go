package main

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"strings"
)

// waitLine is a line of the results of waits: one subject in one cell.
type waitLine struct {
	Workload string `json:"workload"`
	cell
	Subject   string      `json:"subject"`
	StoreAway float64     `json:"store_away_ms,omitempty"`
	Records   int         `json:"records"`
	Failed    int         `json:"failed"`  // records without a success
	Surplus   int         `json:"surplus"` // records too many in the topic; only counted if none of the cell has failed
	All       percentiles `json:"all"`
	First     percentiles `json:"first"` // see edge
	Last      percentiles `json:"last"`
	CPU       float64     `json:"cpu_seconds"` // Oncegate's
	Busy      float64     `json:"machine_busy"`
}

// slack is the fifth that the goals allow on top.
const slack = 1.2

// bound returns the highest p99 that meets the goal: the twin's, plus two round trips to Kafka and
// two to the store, plus a fifth.
func (l waitLine) bound(twin waitLine) float64 {
	return slack * (twin.All.P99 + 2*float64(l.Away) + 2*l.StoreAway)
}

// misses returns the goals that the line misses.
func (l waitLine) misses(twin waitLine) (all []string) {
	if l.All.P99 > l.bound(twin) {
		all = append(all, "over the bound")
	}
	// Timers make a median vary by a millisecond. A p99 varies more, so it may move below the bound.
	if l.Last.P50 > slack*l.First.P50+1 || l.Last.P99 > max(slack*l.First.P99, l.bound(twin)) {
		all = append(all, "grows")
	}
	if l.Failed > 0 {
		all = append(all, fmt.Sprint(l.Failed, " without a success"))
	}
	if l.Surplus != 0 {
		all = append(all, fmt.Sprintf("%+d records stored", l.Surplus))
	}
	return all
}

// judge says whether the line meets its goals.
func (l waitLine) judge(twin waitLine) string {
	// Beside a backlog, anything is fast. Without one, no library's median reaches three round trips.
	if twin.All.P50 > 3*float64(twin.Away)+50 {
		return "not judged, the twin: has a backlog"
	}
	if misses := twin.misses(twin); len(misses) > 0 {
		return "not judged, the twin: " + strings.Join(misses, ", ")
	}
	if misses := l.misses(twin); len(misses) > 0 {
		return verdict(false) + ": " + strings.Join(misses, ", ")
	}
	return verdict(true)
}

// byCell returns the lines of each cell, in the order of the tables. The twin's line is first.
func byCell(all []waitLine) (cells [][]waitLine) {
	for _, l := range all {
		if l.Subject == alone {
			cells = append(cells, nil)
		}
		cells[len(cells)-1] = append(cells[len(cells)-1], l)
	}
	slices.SortStableFunc(cells, func(a, b []waitLine) int {
		return cmp.Or(cmp.Compare(a[0].Library, b[0].Library), cmp.Compare(a[0].Away, b[0].Away))
	})
	return cells
}

// writeWaits writes the table for details.txt: p50 / p99 in milliseconds, and the bound in brackets.
func writeWaits(out io.Writer, all map[string]*lines) error {
	for i, lines := range byCell(all[waits].waits) {
		twin := lines[0]
		if i == 0 {
			fmt.Fprint(out, "| client | Kafka away | codec |")
			for _, l := range lines {
				fmt.Fprintf(out, " %s |", l.Subject)
			}
			fmt.Fprintf(out, "\n|---|---|---|%s\n", strings.Repeat("---|", len(lines)))
		}
		fmt.Fprintf(out, "| %s | %d ms | %s | %v |", twin.Library, twin.Away, twin.Codec, twin.All)
		for _, l := range lines[1:] {
			fmt.Fprintf(out, " %v (%s) |", l.All, showWait(l.bound(twin)))
		}
		fmt.Fprintln(out)
	}
	return nil
}

// writeWaitDetails is writeWaits, and then a line for each Oncegate with its goals.
func writeWaitDetails(out io.Writer, all map[string]*lines) error {
	fmt.Fprint(out, "Waits are p50 / p99 in ms. The bound for p99 is in brackets.\n\n")
	if err := writeWaits(out, all); err != nil {
		return err
	}
	fmt.Fprintf(out, "\n| cell | Oncegate | twin | through Oncegate | bound | first %[1]v | last %[1]v | CPU µs per message | machine busy | goals |\n|%[2]s\n", edge, strings.Repeat("---|", 10))
	met, judged := 0, 0
	for _, lines := range byCell(all[waits].waits) {
		twin := lines[0]
		for _, l := range lines[1:] {
			goals := l.judge(twin)
			fmt.Fprintf(out, "| %v | %s | %v | %v | %s | %v | %v | %.0f | %.0f%% | %s |\n", l.cell, l.Subject, twin.All, l.All, showWait(l.bound(twin)),
				l.First, l.Last, l.CPU*1e6/float64(l.Records), 100*l.Busy, goals)
			judged++
			if goals == verdict(true) {
				met++
			}
		}
	}
	fmt.Fprintf(out, "\n%d of %d meet their goals.\n", met, judged)
	return nil
}
