package main

import (
	"bytes"
	"encoding/csv"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"time"
)

// The results of a stage. notRun also stands for a stage of which only a part could run.
const (
	passed  = "passed"
	failed  = "FAILED"
	notRun  = "not run"
	waiting = "not begun"
)

// row is the last result of a stage.
type row struct {
	stage, result, revision string
	took                    time.Duration
	tests                   int // that have passed, with subtests
	notes                   []string
}

// table has a row for each stage.
type table []row

func (t table) set(r row) {
	if at := slices.IndexFunc(t, func(old row) bool { return old.stage == r.stage }); at >= 0 {
		t[at] = r
	}
}

func (t table) stagesWhere(is func(row) bool) (stages []string) {
	for _, r := range t {
		if is(r) {
			stages = append(stages, r.stage)
		}
	}
	return stages
}

// with returns the stages that have a result.
func (t table) with(result string) []string {
	return t.stagesWhere(func(r row) bool { return r.result == result })
}

// owed returns the stages that have not passed for a revision.
func (t table) owed(revision string) []string {
	return t.stagesWhere(func(r row) bool { return r.result != passed || r.revision != revision })
}

// verdict says whether a revision is fit to release, or what is still missing.
func (t table) verdict(revision string) string {
	if len(t.owed(revision)) == 0 {
		return fmt.Sprintf("Revision %s has passed all stages.", revision)
	}
	text := fmt.Sprintf("Revision %s has not passed all stages.", revision)
	list := func(what string, stages []string) {
		if len(stages) > 0 {
			text += fmt.Sprintf("\n%s: %s", what, strings.Join(stages, ", "))
		}
	}
	list("Failed", t.with(failed))
	list("Not run here, wholly or in part", t.with(notRun))
	list("Not begun", t.with(waiting))
	list("Passed only for another revision", t.stagesWhere(func(r row) bool { return r.result == passed && r.revision != revision }))
	return text
}

// String returns the table for the terminal.
func (t table) String() string {
	var text strings.Builder
	const format = "%-10s %-9s %-8s %7v %6v\n"
	fmt.Fprintf(&text, format, "stage", "result", "revision", "time", "tests")
	for _, r := range t {
		fmt.Fprintf(&text, format, r.stage, r.result, r.revision, r.took, r.tests)
		for _, note := range r.notes {
			fmt.Fprintf(&text, "    %s\n", note)
		}
	}
	return text.String()
}

var columns = []string{"stage", "result", "revision", "time", "tests", "notes"}

// write replaces the file at path. It never leaves half of one.
func (t table) write(path string) error {
	var text bytes.Buffer
	fmt.Fprintf(&text, "# Written by `make release-check`, on %d cores, with %s %s/%s. docs/dev/testing.md explains the stages.\n",
		runtime.NumCPU(), runtime.Version(), runtime.GOOS, runtime.GOARCH)
	lines := [][]string{columns}
	for _, r := range t {
		lines = append(lines, []string{r.stage, r.result, r.revision, r.took.String(), strconv.Itoa(r.tests), strings.Join(r.notes, "\n")})
	}
	if err := csv.NewWriter(&text).WriteAll(lines); err != nil {
		return err
	}
	if err := os.WriteFile(path+".new", text.Bytes(), 0o644); err != nil {
		return err
	}
	return os.Rename(path+".new", path)
}

// readTable returns the rows of some stages. The file need not exist.
func readTable(path string, stages []string) (t table, err error) {
	for _, stage := range stages {
		t = append(t, row{stage: stage, result: waiting})
	}
	text, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return t, nil
	} else if err != nil {
		return nil, err
	}
	reader := csv.NewReader(bytes.NewReader(text))
	reader.Comment, reader.FieldsPerRecord = '#', len(columns)
	lines, err := reader.ReadAll()
	if err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	for _, line := range lines {
		if slices.Equal(line, columns) {
			continue
		}
		took, badTime := time.ParseDuration(line[3])
		tests, badCount := strconv.Atoi(line[4])
		if err := errors.Join(badTime, badCount); err != nil {
			return nil, fmt.Errorf("%s: %w", path, err)
		}
		t.set(row{line[0], line[1], line[2], took, tests, strings.FieldsFunc(line[5], func(r rune) bool { return r == '\n' })})
	}
	return t, nil
}
