//go:build unix

package main

import (
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/oncegate/oncegate/test/kit/wait"
)

func TestPlantedTestsAreFound(t *testing.T) {
	work := t.TempDir()
	if _, _, err := overlay(work, []string{"testdata"}); err == nil {
		t.Error("no error for a package that doesn't exist")
	}
	source, folders, err := overlay(work, []string{"./testdata"})
	if err != nil {
		t.Fatal(err)
	}
	tests, err := build(folders[0], filepath.Join(work, "planted.test"), source)
	if err != nil || len(tests) != 3 {
		t.Fatal(tests, err)
	}
	patient, hasty, lucky, early := tests[0], tests[1], tests[2], []time.Duration{50 * time.Millisecond}
	if _, err := patient.run(1, 2, early); err != nil {
		t.Error(err)
	}
	// The planted tests depend on luck, so they get several tries.
	find := func(planted *test, odds uint, moments []time.Duration, complaint string) {
		wait.Until(t, planted.name+" passes if it is left alone", func() bool {
			_, err := planted.run(1, 0, nil)
			return err == nil
		})
		seed := 0
		wait.Until(t, planted.name+" fails", func() bool {
			seed++
			_, err := planted.run(seed, odds, moments)
			return err != nil && strings.Contains(err.Error(), complaint)
		})
	}
	find(hasty, 0, early, "too slow")
	find(lucky, 2, nil, "overtaken")
}
