// Package tier keeps slow tests out of a plain go test. Such a test has a suffix, by which the
// Makefile selects it with -run, and a first line that skips it otherwise:
//
//	func TestUncleanElection_Slow(t *testing.T) {
//		tier.SkipUnlessNamed(t)
//
// docs/dev/testing.md lists the suffixes.
package tier

import (
	"flag"
	"strings"
	"testing"
)

// SkipUnlessNamed skips the test unless -run has selected it. With -short, it always skips. So it
// does with the race detector, if the test's name ends in _NoRace.
func SkipUnlessNamed(t *testing.T) {
	t.Helper()
	if !AreNamed() {
		t.Skip("it is slow: name it with -run, and leave out -short")
	}
	if HasRaceDetector && strings.HasSuffix(t.Name(), "_NoRace") {
		t.Skip("run it without -race")
	}
}

// AreNamed reports whether -run selects the tests, and -short is not set. The flags must be parsed.
func AreNamed() bool { return !testing.Short() && flag.Lookup("test.run").Value.String() != "" }
