package main

import (
	"encoding/json"
	"slices"
	"strings"
	"testing"
	"time"
)

func TestWaitsAreJudgedBesideTheirTwin(t *testing.T) {
	t.Parallel()
	steady := func(p50, p99 float64) waitLine {
		s := percentiles{p50, p99}
		return waitLine{cell: cell{Away: 20}, All: s, First: s, Last: s}
	}
	with := func(l waitLine, change func(*waitLine)) waitLine {
		change(&l)
		return l
	}
	twin := steady(25, 30)
	growing := with(twin, func(l *waitLine) { l.Last.P50 = 32 })
	for _, c := range []struct {
		line, twin waitLine
		want       string
	}{
		{steady(40, 83), twin, "met"},
		{steady(40, 85), twin, "**missed**: over the bound"},
		{with(steady(40, 95), func(l *waitLine) { l.StoreAway = 5 }), twin, "met"},
		{with(steady(40, 97), func(l *waitLine) { l.StoreAway = 5 }), twin, "**missed**: over the bound"},
		{growing, twin, "**missed**: grows"},
		{with(twin, func(l *waitLine) { l.Last.P99 = 83 }), twin, "met"},
		{with(twin, func(l *waitLine) { l.Last.P99 = 85 }), twin, "**missed**: grows"},
		{with(twin, func(l *waitLine) { l.Failed = 2 }), twin, "**missed**: 2 without a success"},
		{with(twin, func(l *waitLine) { l.Surplus = -1 }), twin, "**missed**: -1 records stored"},
		{twin, steady(900, 1000), "not judged, the twin: has a backlog"},
		{twin, growing, "not judged, the twin: grows"},
	} {
		if got := c.line.judge(c.twin); got != c.want {
			t.Errorf("%#v: %s, want %s", c.line, got, c.want)
		}
	}
}

func TestRecordsWithoutASuccessWaitUntilTheEnd(t *testing.T) {
	t.Parallel()
	w := job{count: 3, rate: 10, patience: time.Second}.complete([]float64{5, 0, 0})
	if w.failed != 2 || !slices.Equal(w.ms, []float64{5, 1100, 1000}) {
		t.Errorf("got %+v", w)
	}
}

func TestTablesOfTwinsComeFromTheirLines(t *testing.T) {
	t.Parallel()
	c := cell{java, 5, "none"}
	burst := func(subject string, partitions int, wait float64, bytes int64) coldLine {
		return coldLine{Workload: cold, cell: c, Subject: subject, Partitions: partitions, Wait: percentiles{wait, wait}, MetadataBytes: bytes}
	}
	got := &lines{}
	for _, l := range []any{
		waitLine{Workload: waits, cell: c, Subject: alone, Records: 1, All: percentiles{8, 10}},
		waitLine{Workload: waits, cell: c, Subject: inMemory, Records: 1, All: percentiles{9, 25}},
		burst(noRule, 100, 20, 3000), burst(inMemory, 100, 90, 3000), burst(inStore, 100, 20, 3000),
		burst(noRule, 1000, 100, 30000), burst(inMemory, 1000, 201, 30000), burst(inStore, 1000, 200, 300000),
	} {
		text, err := json.Marshal(l)
		if err == nil {
			err = got.add(text)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	var out strings.Builder
	all := map[string]*lines{waits: got, cold: got}
	writeWaitDetails(&out, all)
	writeColdDetails(&out, all)
	for _, want := range []string{
		"| Java | 5 ms | none | 8.0 / 10.0 | 9.0 / 25.0 (24.0) |\n",
		"0 of 1 meet their goals",
		"| Java, 5 ms, none | memory | 90.0 / 90.0 | 201 / 201 | 3.0 | 30.0 |",
		"no rule: met\n",
		"memory: **missed**: over twice the wait without a rule\n",
		"shared store: **missed**: bytes grow faster than partitions\n",
	} {
		if !strings.Contains(out.String(), want) {
			t.Errorf("%q is missing in:\n%s", want, &out)
		}
	}
}

func TestEachChosenCellRunsOnce(t *testing.T) {
	t.Parallel()
	choices := twinChoices{libraries: "java,sarama", distances: "2,70", codecs: "lz4"}
	want := []cell{{java, 2, "lz4"}, {sarama, 70, "lz4"}, {java, 70, "lz4"}, {sarama, 2, "lz4"}}
	if got, err := choices.cells(); err != nil || !slices.Equal(got, want) {
		t.Errorf("got %v, %v", got, err)
	}
	for _, wrong := range []twinChoices{
		{libraries: "rust", distances: "2", codecs: "none"},
		{libraries: "java", distances: "2ms", codecs: "none"},
		{libraries: "java", distances: "2,2", codecs: "none"},
		{libraries: "java", distances: "2", codecs: "none,none"},
	} {
		if _, err := wrong.cells(); err == nil {
			t.Errorf("%+v is accepted", wrong)
		}
	}
}
