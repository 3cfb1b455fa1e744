package main

import (
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	"go.uber.org/goleak"

	"github.com/oncegate/oncegate/test/kit/wait"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// sample returns a table of two rounds. In the second, the machine was half as fast. That
// must not change the ratios.
func sample(track [2]float64) table {
	row := func(rates [2]float64) []measurement {
		var ms []measurement
		for _, r := range rates {
			ms = append(ms, measurement{Bytes: int64(r), Requests: 10, Seconds: 1, P50: 1, P99: 2, CPU: r / 1e9})
		}
		return ms
	}
	return table{
		subjects: []*subject{{name: "direct"}, {name: "frame", proc: &program{}}, {name: "track", proc: &program{}}},
		rows:     [][]measurement{row([2]float64{200e6, 100e6}), row([2]float64{100e6, 50e6}), row(track)},
	}
}

func TestRatiosAreOfTheSameRound(t *testing.T) {
	s := sample([2]float64{99e6, 49.5e6})
	if got := s.ratio(2, 1, (*measurement).bytesPerSecond); got != "0.99 (0.99–0.99)" {
		t.Error(got)
	}
	if got := s.median(1, (*measurement).bytesPerSecond); got != 75e6 {
		t.Error(got)
	}
	if got := s.ratio(2, s.index("retained"), (*measurement).p99); got != "–" {
		t.Errorf("a ratio to a subject that isn't measured: %s", got)
	}
}

func TestGoals(t *testing.T) {
	for _, c := range []struct {
		track [2]float64
		want  string
	}{
		{[2]float64{99e6, 49.5e6}, "throughput ≥ 0.98: 0.99 (0.99–0.99), met"},
		{[2]float64{97e6, 48.5e6}, "throughput ≥ 0.98: 0.97 (0.97–0.97), **missed**"},
	} {
		var out strings.Builder
		s := sample(c.track)
		s.goals(&out, 1024)
		if !strings.Contains(out.String(), c.want) {
			t.Errorf("%s", &out)
		}
		if err := s.print(&out); err != nil {
			t.Error(err)
		}
	}
}

// A measurement in the format that benchstat reads.
func TestBenchmarkLine(t *testing.T) {
	m := measurement{Subject: "track", BatchBytes: 1024, Partitions: 64, Requests: 2000, Bytes: 2048000, Seconds: 2, P50: 1.5, P99: 2.25, CPU: 0.01, PeakRSS: 7}
	var out strings.Builder
	m.benchmark(&out)
	const want = "BenchmarkProxy/track/batch=1024/partitions=64\t2000\t1024000 B/s\t5000.0 cpu-ns/op\t1500 p50-ns\t2250 p99-ns\t7 peak-B\n"
	if out.String() != want {
		t.Errorf("%q, not %q", out.String(), want)
	}
}

func TestMiddle(t *testing.T) {
	for _, c := range []struct {
		of   []float64
		want float64
	}{{nil, 0}, {[]float64{3}, 3}, {[]float64{5, 1, 3}, 3}, {[]float64{4, 1, 3, 2}, 2.5}} {
		if got := middle(c.of); got != c.want {
			t.Errorf("middle of %v is %v", c.of, got)
		}
	}
}

// CPU time and memory of a busy process can be read.
func TestCPUAndMemory(t *testing.T) {
	p, err := run(exec.Command("sh", "-c", "while :; do :; done"), "")
	if err != nil {
		t.Fatal(err)
	}
	defer p.end()
	wait.Until(t, "a busy loop has used CPU", func() bool { return p.cpu() >= 50*time.Millisecond })
	if now, peak := p.resident(); now < 100<<10 || peak < now/2 {
		t.Errorf("%d bytes resident, %d at most", now, peak)
	}
	if cpusOf(p.pid) == "unknown" || ownCPU() <= 0 {
		t.Error("CPUs or own CPU time are unknown")
	}
}

func TestUnknownNames(t *testing.T) {
	for _, args := range [][]string{{"nothing"}, {"all", "nothing"}, {"sizes", "-subjects", "frame,other"}, {"-sizes", "x"}, {"-rounds", "0"}, {"null", "127.0.0.1:0"}, {"frame"}, {"compare"}, {"compare", "-revision", "no-such-revision"}} {
		if err := command(args); err == nil {
			t.Errorf("%v is accepted", args)
		}
	}
}

// A run that fails writes no results, which the report would take for whole ones.
func TestFailedRunLeavesNoResults(t *testing.T) {
	name := t.TempDir() + "/sizes"
	if err := command([]string{"sizes", "-subjects", "other", "-results", name}); err == nil {
		t.Error("an unknown subject is accepted")
	}
	if _, err := os.Stat(name + ".jsonl"); err == nil {
		t.Error("there are results")
	}
}

func TestPerfTestSummary(t *testing.T) {
	const line = "200000 records sent, 10823.1 records/sec (10.57 MB/sec), 2100.21 ms avg latency, 4100.00 ms max latency, 2201 ms 50th, 3800 ms 95th, 4006 ms 99th, 4090 ms 99.9th.\n"
	r, err := parsePerfTest([]byte("some warning\n" + line))
	if err != nil || r.Records != realRecords || r.P50 != 2201 || r.P99 != 4006 || r.rate() < 10823 || r.rate() > 10824 {
		t.Errorf("%+v, %v", r, err)
	}
	for _, bad := range []string{"", strings.Replace(line, "200000", "199999", 1)} {
		if _, err := parsePerfTest([]byte(bad)); err == nil {
			t.Errorf("%q is accepted", bad)
		}
	}
}
