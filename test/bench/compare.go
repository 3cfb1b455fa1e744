package main

import (
	"bytes"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
)

// microBenchmarks are the packages whose Go benchmarks are compared. Every batch passes
// through them. Each has the folders in which a revision may keep it.
var microBenchmarks = [][]string{{"dedup"}, {"internal/kafka/wire", "internal/wire"}}

// folderIn returns the first of some folders that a tree has, or else the last one.
func folderIn(tree string, folders []string) (folder string) {
	for _, folder = range folders {
		if _, err := os.Stat(filepath.Join(tree, folder)); err == nil {
			break
		}
	}
	return folder
}

// compared is one of the two revisions that are compared.
type compared struct {
	tree     string // its sources
	tests    []string
	subjects []*subject
	text     bytes.Buffer // results, in the format of Go's benchmarks
}

// runCompare measures another revision and this tree in turn. It runs the Go benchmarks,
// then whole proxies, and lets benchstat print the differences.
func (b *bench) runCompare() error {
	if b.compare == "" {
		return fmt.Errorf("-revision is missing: it names the revision to compare with")
	}
	root, err := moduleFolder()
	if err != nil {
		return err
	}
	old, err := b.checkOut(b.compare)
	if err != nil {
		return err
	}
	sides := []*compared{{tree: old}, {tree: root}}
	if err := b.compareBenchmarks(sides); err != nil {
		return err
	}
	if err := b.compareProxies(sides); err != nil {
		return err
	}
	return b.benchstat(sides)
}

// compareBenchmarks runs Go benchmarks of both sides in turn.
func (b *bench) compareBenchmarks(sides []*compared) error {
	for n, side := range sides {
		for i, folders := range microBenchmarks {
			folder := folderIn(side.tree, folders)
			test := filepath.Join(b.dir, fmt.Sprintf("side%d-%d.test", n, i))
			cmd := exec.Command("go", "test", "-c", "-o", test, "./"+folder)
			cmd.Dir = side.tree
			if out, err := cmd.CombinedOutput(); err != nil {
				return fmt.Errorf("building the benchmarks of %s: %w\n%s", folder, err, out)
			}
			side.tests = append(side.tests, test)
		}
	}
	for range b.rounds {
		for _, side := range sides {
			for i, test := range side.tests {
				cmd := exec.Command(test, "-test.run", "^$", "-test.bench", ".", "-test.benchtime", "100ms", "-test.benchmem")
				folder := folderIn(side.tree, microBenchmarks[i])
				cmd.Dir = filepath.Join(side.tree, folder)
				out, err := cmd.Output()
				if err != nil {
					return fmt.Errorf("the benchmarks of %s: %w\n%s", folder, err, out)
				}
				side.text.Write(bytes.ReplaceAll(out, []byte(folder), []byte(microBenchmarks[i][0]))) // benchstat pairs them by package
			}
		}
	}
	return nil
}

// comparedPartitions is the number of partitions in the requests of the last load. In the
// other loads, each request has one partition.
const comparedPartitions = 64

// compareProxies measures the Oncegates of both sides in turn.
func (b *bench) compareProxies(sides []*compared) error {
	upstream, err := b.startNull(b.conns * comparedPartitions)
	if err != nil {
		return err
	}
	var all []*subject
	for _, side := range sides {
		binary, err := b.buildOncegate(side.tree)
		if err != nil {
			return err
		}
		start := func(b *bench, upstream string) (*program, string, error) { return startOncegate(b, binary, upstream) }
		side.subjects = []*subject{
			{name: "track", rewrites: true, dedups: true, start: start},
			{name: "stamp", rewrites: true, dedups: true, plain: true, start: start},
		}
		all = append(all, side.subjects...)
	}
	if err := b.startSubjects(all, upstream); err != nil {
		return err
	}
	for _, side := range sides {
		fmt.Fprintln(&side.text, "pkg: github.com/oncegate/oncegate/test/bench")
	}
	many := b.base()
	many.Partitions = comparedPartitions
	for _, l := range append(b.sized(), many) {
		t, err := b.interleave("compare", l)
		if err != nil {
			return err
		}
		for i, rows := range t.rows {
			side := sides[i/len(sides[0].subjects)]
			for r := range rows {
				rows[r].benchmark(&side.text)
			}
		}
	}
	return nil
}

// benchmark writes m as a line of Go's benchmarks.
func (m *measurement) benchmark(to io.Writer) {
	fmt.Fprintf(to, "BenchmarkProxy/%s/batch=%d/partitions=%d\t%d\t%.0f B/s\t%.1f cpu-ns/op\t%.0f p50-ns\t%.0f p99-ns\t%d peak-B\n",
		m.Subject, m.BatchBytes, m.Partitions, m.Requests, m.bytesPerSecond(), m.cpuPerRequest()*1e3, m.P50*1e3, m.P99*1e3, m.PeakRSS)
}

// benchstat prints the differences between the sides, and how significant they are.
func (b *bench) benchstat(sides []*compared) error {
	args := []string{"tool", "benchstat"}
	for i, name := range []string{b.compare, "this tree"} {
		file := filepath.Join(b.dir, fmt.Sprintf("side%d.txt", i))
		if err := os.WriteFile(file, sides[i].text.Bytes(), 0o644); err != nil {
			return err
		}
		args = append(args, name+"="+file)
	}
	cmd := exec.Command("go", args...)
	cmd.Stdout, cmd.Stderr = b.out, os.Stderr
	return cmd.Run()
}
