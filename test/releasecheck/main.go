// Command releasecheck runs the stages of `make release-check`, and keeps their results in a table.
// Each stage is a target of the Makefile. A stage that has passed for this revision does not run again.
//
//	go run ./test/releasecheck [-only "STAGE..."] [-beside STAGE] STAGE...
package main

import (
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"sync"
)

const (
	results   = "test/results"
	tableFile = results + "/release-check.csv"
	logFolder = "bin/release-check"
)

func main() {
	c := check{out: os.Stdout}
	only := flag.String("only", "", "run just these `stages`, even if they have passed")
	flag.StringVar(&c.beside, "beside", "", "this `stage` only computes, so it gets the time in which the others wait")
	flag.Parse()
	c.stages, c.only = flag.Args(), strings.Fields(strings.ReplaceAll(*only, ",", " "))
	if err := c.run(); err != nil {
		fmt.Fprintln(os.Stderr, "release-check:", err)
		os.Exit(1)
	}
}

// check is one run of the command.
type check struct {
	stages, only []string
	beside       string
	revision     string

	mu    sync.Mutex
	out   io.Writer
	table table
}

func (c *check) run() (err error) {
	for _, name := range c.only {
		if !slices.Contains(c.stages, name) {
			return fmt.Errorf("there is no stage %q; the stages are %s", name, strings.Join(c.stages, " "))
		}
	}
	if c.revision, err = revision(); err != nil {
		return err
	}
	if c.table, err = readTable(tableFile, c.stages); err != nil {
		return fmt.Errorf("%w; delete the file to begin anew", err)
	}
	due := c.only
	if len(due) == 0 {
		due = c.table.owed(c.revision)
	}

	var inTurn, beside error
	var running sync.WaitGroup
	if slices.Contains(due, c.beside) {
		running.Go(func() { beside = c.runStage(c.beside) })
	}
	for _, name := range due {
		if name != c.beside && inTurn == nil {
			inTurn = c.runStage(name)
		}
	}
	running.Wait()
	if err := errors.Join(inTurn, beside); err != nil {
		return err
	}

	fmt.Fprintf(c.out, "\n%v\n%s\n", c.table, c.table.verdict(c.revision))
	if failures := slices.DeleteFunc(c.table.with(failed), func(name string) bool { return !slices.Contains(due, name) }); len(failures) > 0 {
		return fmt.Errorf("the logs of %s are in %s", strings.Join(failures, ", "), logFolder)
	}
	return nil
}

// runStage runs a stage, and saves the table. A stage that fails is no error here: the others still run.
func (c *check) runStage(name string) error {
	c.print("=== make %s > %s", name, logOf(name))
	r, failures, err := makeTarget(name, name == c.beside)
	if err != nil {
		return err
	}
	// A failure counts in any case. The fuzzer, for example, leaves the input that it has found.
	var changed error
	if now, _ := revision(); now != c.revision {
		changed = fmt.Errorf("the files have changed while %s ran, so a success does not count", name)
		if r.result != failed {
			return changed
		}
	}
	r.revision = c.revision
	c.print("%s=== %s: %s, after %v", failures, name, r.result, r.took)

	c.mu.Lock()
	defer c.mu.Unlock()
	c.table.set(r)
	return errors.Join(changed, c.table.write(tableFile))
}

func (c *check) print(format string, args ...any) {
	c.mu.Lock()
	defer c.mu.Unlock()
	fmt.Fprintf(c.out, format+"\n", args...)
}
