// Package tier lets a test say how slow it is. The call must be the test's first line, where the
// Makefile finds it:
//
//	func TestUncleanElection(t *testing.T) {
//		tier.Clusters(t)
//
// Each tier is a target of the Makefile. A test without a call runs with the rest of its package.
//
// A plain go test skips these tests, unless -run names them.
package tier

import (
	"flag"
	"os"
	"testing"
)

// Exhaustive marks a test that computes for long, and has no time limit, such as a model check.
func Exhaustive(t *testing.T) {
	t.Helper()
	belongsTo(t, "exhaustive")
}

// Suites marks a test that needs no real Kafka, but repeats its steps or random faults for seconds.
func Suites(t *testing.T) {
	t.Helper()
	belongsTo(t, "suites")
}

// Clusters marks a test on real Kafka that starts its own cluster, installs client libraries, or
// is about a rare case.
func Clusters(t *testing.T) {
	t.Helper()
	belongsTo(t, "clusters")
}

// Faults marks a test on real Kafka whose faults need a machine that does little else.
func Faults(t *testing.T) {
	t.Helper()
	belongsTo(t, "faults")
}

// Long marks a test that takes minutes, and finds what others rarely miss. CI does not run it.
func Long(t *testing.T) {
	t.Helper()
	belongsTo(t, "long")
}

// WithoutRace marks a test that the race detector would spoil, or make far too slow. It runs in
// make suites.
func WithoutRace(t *testing.T) {
	t.Helper()
	if HasRaceDetector {
		t.Skip("run it without -race")
	}
	belongsTo(t, "suites")
}

// belongsTo skips the test if the Makefile runs another target. TEST_TIER names that target.
func belongsTo(t *testing.T, target string) {
	t.Helper()
	running := os.Getenv("TEST_TIER")
	isNamed := running == "" && flag.Lookup("test.run").Value.String() != ""
	if testing.Short() || running != target && !isNamed {
		t.Skipf("it runs in make %s", target)
	}
}
