package main

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/oncegate/oncegate/test/kit/figures"
)

func logOf(stage string) string { return filepath.Join(logFolder, stage+".log") }

// makeTarget runs a stage, and returns its row. failures are the lines of its log that say what has failed.
func makeTarget(stage string, isBeside bool) (r row, failures string, err error) {
	if err := os.MkdirAll(logFolder, 0o755); err != nil {
		return r, "", err
	}
	log, err := os.Create(logOf(stage))
	if err != nil {
		return r, "", err
	}
	defer log.Close()
	args := []string{"make", "--no-print-directory", stage}
	if isBeside {
		args = append(whenIdle(), args...)
	}
	cmd := exec.Command(args[0], args[1:]...)
	cmd.Env = slices.DeleteFunc(os.Environ(), changesAStage)
	cmd.Stdout, cmd.Stderr = log, log
	began := time.Now()
	ended := cmd.Run()
	if _, hasRun := errors.AsType[*exec.ExitError](ended); ended != nil && !hasRun {
		return r, "", ended
	}
	text, err := os.ReadFile(logOf(stage))
	r, failures = judge(string(text), ended == nil)
	r.stage, r.took = stage, time.Since(began).Round(time.Second)
	return r, failures, err
}

// changesAStage reports whether a variable, as NAME=VALUE, would make a stage test less, or something else.
func changesAStage(variable string) bool {
	name, _, _ := strings.Cut(variable, "=")
	return slices.Contains([]string{"MAKEFLAGS", "GOFLAGS", "PODS", "PODS_REVISION", "ONCEGATE_TEST_KAFKA", "ONCEGATE_TEST_STORE"}, name)
}

// whenIdle returns the command that gives another one only processor time that nothing else wants.
func whenIdle() []string {
	if _, err := exec.LookPath("chrt"); err == nil {
		return []string{"chrt", "--idle", "0"}
	}
	return []string{"nice", "-n", "19"}
}

// judge reads the output of a stage. A test that lacks a tool says NOT RUN there, and go test still succeeds.
func judge(output string, succeeded bool) (r row, failures string) {
	var notes, lacks []string
	for line := range strings.Lines(output) {
		line = strings.TrimSpace(line)
		if _, note, ok := strings.Cut(line, figures.Prefix); ok {
			notes = append(notes, note)
		} else if _, lack, ok := strings.Cut(line, "NOT RUN: "); ok && !slices.Contains(lacks, lack) {
			lacks = append(lacks, lack)
		} else if strings.HasPrefix(line, "--- PASS: ") {
			r.tests++
		} else if strings.HasPrefix(line, "--- FAIL: ") || strings.HasPrefix(line, "make: *** ") {
			failures += "    " + line + "\n"
		}
	}
	switch {
	case !succeeded:
		r.result = failed
	case len(lacks) > 0:
		r.result = notRun
	case r.tests == 0 && len(notes) == 0 || strings.Contains(output, "no tests to run"):
		r.result, notes = failed, append(notes, "a command has found no test")
	default:
		r.result = passed
	}
	for _, lack := range lacks {
		notes = append(notes, "not run: "+lack)
	}
	r.notes = notes
	return r, failures
}
