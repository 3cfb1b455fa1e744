//go:build unix

package main

import (
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/oncegate/oncegate/test/wait"
)

func TestStallFindsAPlantedLimit(t *testing.T) {
	tests, err := build("testdata", filepath.Join(t.TempDir(), "planted.test"))
	if err != nil || len(tests) != 2 {
		t.Fatal(tests, err)
	}
	patient, hasty, early := tests[0], tests[1], []time.Duration{50 * time.Millisecond}
	if _, err := patient.run(early, *length); err != nil {
		t.Error(err)
	}
	// The planted test depends on the machine's speed, so it gets several tries.
	wait.Until(t, "the hasty test passes without a stall", func() bool {
		_, err := hasty.run(nil, 0)
		return err == nil
	})
	wait.Until(t, "it fails with one", func() bool {
		_, err := hasty.run(early, *length)
		return err != nil && strings.Contains(err.Error(), "too slow")
	})
}
