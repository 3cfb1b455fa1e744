package main

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"
	"strings"
	"time"
)

// publication is what the workloads of one run for the manual share. They all measure the same
// binary, even if the tree changes meanwhile.
type publication struct{ root, binary, revision string }

// runAll measures the workloads whose results are in docs, and updates the pages. The arguments are
// the names of some of them, or of none for all, and then flags. One that fails doesn't stop the others.
func runAll(args []string) error {
	var chosen []string
	for ; len(args) > 0 && !strings.HasPrefix(args[0], "-"); args = args[1:] {
		if !slices.Contains(reported, args[0]) {
			return fmt.Errorf("%q is none of %s", args[0], strings.Join(reported, ", "))
		}
		chosen = append(chosen, args[0])
	}
	if chosen == nil {
		chosen = reported
	}
	root, err := moduleFolder()
	if err != nil {
		return err
	}
	builder := &bench{}
	if builder.dir, err = os.MkdirTemp("", "oncegate-bench-"); err != nil {
		return err
	}
	defer builder.stop()
	to := &publication{root: root, revision: revision()}
	if to.binary, err = builder.ownBinary(); err != nil {
		return err
	}
	// Otherwise a run that fails or is interrupted would leave old figures among new ones.
	for _, what := range chosen {
		if err := os.Remove(resultsOf(root, what) + ".jsonl"); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	var failures []error
	for _, what := range chosen {
		began := time.Now()
		if err := runBench(what, args, to); err != nil {
			failures = append(failures, fmt.Errorf("%s: %w", what, err))
			fmt.Printf("\n== %s has FAILED after %.0f s: %v\n\n", what, time.Since(began).Seconds(), err)
			continue
		}
		fmt.Printf("\n== %s took %.0f s\n\n", what, time.Since(began).Seconds())
	}
	return errors.Join(append(failures, runReport(nil))...)
}
