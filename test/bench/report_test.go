package main

import (
	"bytes"
	"math"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// All figures on the pages come from the current results.
func TestPerformanceIsCurrent(t *testing.T) {
	root, err := moduleFolder()
	if err != nil {
		t.Fatal(err)
	}
	all, err := readAll(root)
	if err != nil {
		t.Fatal(err)
	}
	// Plots are drawn from the same results.
	dir := t.TempDir()
	if err := plotAll(all, dir); err != nil {
		t.Fatal(err)
	}
	for page, blocks := range pages {
		text, err := os.ReadFile(filepath.Join(root, "docs", page))
		if err != nil {
			t.Fatal(err)
		}
		if renewed, err := blocks.renew(text, all); err != nil {
			t.Error(err)
		} else if !bytes.Equal(renewed, text) {
			t.Errorf("docs/%s doesn't match the results: run go run ./test/bench report", page)
		}
		if _, err := blocks.renew(bytes.Replace(text, []byte(":end -->"), nil, 1), all); err == nil {
			t.Error("a document without its marks is accepted")
		}
		for _, file := range bytes.Split(text, []byte("]("))[1:] {
			target, _, _ := strings.Cut(string(file), ")")
			name, svg := strings.CutSuffix(filepath.Base(target), ".svg")
			if drawn, err := os.ReadFile(filepath.Join(dir, name+".svg")); svg && (err != nil || !bytes.Contains(drawn, []byte("<path"))) {
				t.Errorf("results/%s.svg is shown, but not drawn: %v", name, err)
			}
		}
	}
}

func TestFit(t *testing.T) {
	got := fit([]float64{1 << 10, 16 << 10, 1 << 20}, []float64{7 + 1024./1000, 7 + 16384./1000, 7 + 1048576./1000})
	if math.Abs(got.request-7) > 1e-6 || math.Abs(got.perByte-1e-3) > 1e-9 {
		t.Errorf("%+v", got)
	}
}

func TestGoalVerdicts(t *testing.T) {
	s := sample([2]float64{97e6, 48.5e6})
	for _, c := range []struct {
		goal goal
		size int
		want string
	}{
		{goal{subject: "track", base: "frame", of: (*measurement).bytesPerSecond, limit: 0.98, least: true}, 1, "0.97 (0.97–0.97), **missed**"},
		{goal{subject: "track", base: "frame", of: (*measurement).bytesPerSecond, limit: 0.95, least: true}, 1, "0.97 (0.97–0.97), met"},
		{goal{subject: "track", base: "frame", of: (*measurement).bytesPerSecond, limit: 0.95}, 1, "0.97 (0.97–0.97), **missed**"},
		{goal{subject: "track", base: "frame", of: (*measurement).bytesPerSecond, limit: 0.95, sizes: []int{2}}, 1, "0.97 (0.97–0.97)"},
		{goal{subject: "track", base: "haproxy", of: (*measurement).bytesPerSecond, limit: 0.95}, 1, "not measured"},
	} {
		if got := c.goal.met(&s, c.size); got != c.want {
			t.Errorf("%+v: %s, want %s", c.goal, got, c.want)
		}
	}
}

func TestLinesOfARun(t *testing.T) {
	file := filepath.Join(t.TempDir(), "x.jsonl")
	write := func(text string) {
		if err := os.WriteFile(file, []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	write(`{"workload":"sizes","subject":"frame"}` + "\n")
	if _, err := readLines(file); err == nil {
		t.Error("results that don't say how they were measured are accepted")
	}
	write(`{"workload":"circumstances","command":"x"}
{"workload":"sizes","subject":"frame","loop":"closed","batch_bytes":1024}
{"workload":"idle connections","subject":"track","count":2,"rss_before_bytes":10,"rss_after_bytes":30}
{"workload":"real","client":"c"}
`)
	l, err := readLines(file)
	if err != nil || len(l.measured) != 1 || len(l.memory) != 1 || len(l.real) != 1 || l.memory[0].each() != 10 {
		t.Fatalf("%+v, %v", l, err)
	}
	if got := l.closed(1024); got.index("frame") != 0 || l.open(1024).index("frame") != -1 {
		t.Errorf("%+v", got)
	}
}
