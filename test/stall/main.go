//go:build unix

// Stall finds tests that depend on luck or on the machine's speed. It runs each test in a process of its own, and
// does what a very busy machine does: it delays single goroutines, and suspends the whole process.
//
//	go run ./test/stall [-rounds N] [-run PATTERN] [-skip PATTERN] PACKAGE...
//
// Tests with real Kafka need -jobs 1, since each process starts a cluster.
package main

import (
	"flag"
	"fmt"
	"log"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/oncegate/oncegate/test/kit/dice"
)

var (
	rounds = flag.Int("rounds", 3, "how often each test is run; the first run is not suspended")
	stalls = flag.Int("stalls", 2, "how often the process is suspended in one run, at most")
	odds   = flag.Uint("odds", 50, "one of so many statements is delayed; 0 for none")
	length = flag.Duration("for", 2200*time.Millisecond, "the length of a stall")
	jobs   = flag.Int("jobs", 32, "how many tests are stalled side by side")
	only   = flag.String("run", ".", "only tests that match")
	skip   = flag.String("skip", "^$", "no tests that match")
)

func main() {
	log.SetFlags(0)
	flag.Parse()
	if err := check(flag.Args()); err != nil {
		log.Fatal(err)
	}
}

func check(patterns []string) error {
	skipped, err := regexp.Compile(*skip)
	if err != nil {
		return err
	}
	work, err := os.MkdirTemp("", "stall")
	if err != nil {
		return err
	}
	defer os.RemoveAll(work)
	interrupted := make(chan os.Signal, 1)
	signal.Notify(interrupted, os.Interrupt, syscall.SIGTERM)
	go func() {
		why := <-interrupted
		os.RemoveAll(work)
		log.Fatal(why)
	}()
	source, folders, err := overlay(work, patterns)
	if err != nil {
		return err
	}
	var tests []*test
	for i, folder := range folders {
		some, err := build(folder, filepath.Join(work, fmt.Sprint(i, ".test")), source)
		if err != nil {
			return err
		}
		tests = append(tests, some...)
	}
	if tests = slices.DeleteFunc(tests, func(t *test) bool { return skipped.MatchString(t.name) }); len(tests) == 0 {
		return fmt.Errorf("no test matches in %q", patterns)
	}

	seed, err := dice.Seed()
	if err != nil {
		return err
	}
	fmt.Printf("to draw the same delays again, set %s=%d\n", dice.Variable, seed)
	for _, t := range tests {
		t.random = dice.Named(seed, t.name)
	}
	failed := each(tests, func(t *test) (err error) {
		t.takes, err = t.run(t.random.Roll(1e9), *odds, nil)
		return err
	})
	for range *rounds - 1 {
		failed += each(tests, func(t *test) error {
			var moments []time.Duration
			for range *stalls {
				moments = append(moments, t.takes*time.Duration(t.random.Roll(1000))/1000)
			}
			slices.Sort(moments)
			_, err := t.run(t.random.Roll(1e9), *odds, moments)
			return err
		})
	}
	runs := len(tests) * max(*rounds, 1)
	if failed > 0 {
		return fmt.Errorf("%d of %d runs failed", failed, runs)
	}
	fmt.Printf("ok: %d tests, %d runs\n", len(tests), runs)
	return nil
}

// build compiles a folder's tests, and lists those that are asked for. source is what overlay returns.
func build(folder, binary, source string) (tests []*test, err error) {
	compile := exec.Command("go", "test", source, "-vet=off", "-c", "-o", binary)
	compile.Dir = folder
	if out, err := compile.CombinedOutput(); err != nil {
		return nil, fmt.Errorf("%s: %w\n%s", folder, err, out)
	}
	if _, err := os.Stat(binary); os.IsNotExist(err) { // it has no tests
		return nil, nil
	}
	list := exec.Command(binary, "-test.list", *only)
	list.Dir = folder
	out, err := list.CombinedOutput()
	if err != nil {
		return nil, fmt.Errorf("%s: %w\n%s", folder, err, out)
	}
	for name := range strings.FieldsSeq(string(out)) {
		if strings.HasPrefix(name, "Test") {
			tests = append(tests, &test{folder: folder, binary: binary, name: name})
		}
	}
	return tests, nil
}

// each calls run for several tests at a time. It prints the errors, and counts them.
func each(tests []*test, run func(*test) error) int64 {
	var failed atomic.Int64
	var running errgroup.Group
	running.SetLimit(max(*jobs, 1))
	for _, t := range tests {
		running.Go(func() error {
			if err := run(t); err != nil {
				failed.Add(1)
				fmt.Printf("*** %s %s: %v\n", t.folder, t.name, err)
			}
			return nil
		})
	}
	running.Wait()
	return failed.Load()
}
