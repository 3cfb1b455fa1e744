package simulate

import (
	"flag"
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/oncegate/oncegate/test/kit/tier"
)

var (
	writeFlag   = flag.String("write-digests", "", "TestDigests writes the digests of the seeds' traces to this `file`")
	compareFlag = flag.String("compare-digests", "", "TestDigests runs the seeds in this `file`, and fails if a trace has another digest")
)

// On a busy machine the kernel may suspend the process for more than 10 ms. Then Go switches to
// another goroutine, and the trace can differ. tries is how often TestDigests runs a seed for that reason.
const tries = 3

// skipIfShuffled skips a test that compares traces. With the race detector, Go runs ready goroutines in a random order
// on purpose, and under a rule each partition has a goroutine.
func skipIfShuffled(t *testing.T) {
	if tier.HasRaceDetector {
		t.Skip("run it without -race")
	}
}

// Runs of the same seed have the same trace. Each seed runs equally often, and all runs count. A
// suspended process changes a few traces. Chance in the code, such as the order of a map, changes many.
func TestDeterminism(t *testing.T) {
	skipIfShuffled(t)
	const runsOfASeed = 4
	all, odd := 0, 0
	eachPlace(t, func(t *testing.T, place idPlace) {
		for seed := range uint64(tenth(20) / 2) {
			p := place.plan(*firstFlag + seed)
			runs, most := make(map[uint64]int), 0 // by digest
			for range runsOfASeed {
				digest := simulate(t, p, options{loud: true}).digest
				runs[digest]++
				most = max(most, runs[digest])
			}
			if most == 1 {
				t.Errorf("seed %d has another trace in each run", p.seed)
			}
			all += runsOfASeed
			odd += runsOfASeed - most
		}
	})
	t.Logf("%d of %d runs differ from the usual trace of their seed", odd, all)
	if odd > all/10 {
		t.Error("at most a tenth may differ")
	}
}

// steadyDigest returns the digest of a plan's trace, once two runs in a row have the same.
func steadyDigest(t *testing.T, p plan) uint64 {
	t.Helper()
	for try := 1; try <= tries; try++ {
		first, second := simulate(t, p, options{loud: true}), simulate(t, p, options{loud: true})
		if first.digest == second.digest {
			return first.digest
		}
		t.Logf("seed %d has different traces, try %d: %s", p.seed, try, difference(first.trace, second.trace))
	}
	t.Errorf("seed %d has different traces in each of %d tries", p.seed, tries)
	return 0
}

// steadyKinds leaves out the plans with filling, whose reading races with the writes.
var steadyKinds = []string{"none", "memory", "shared", "memory-payments", "shared-payments"}

// digestLine is the form of a line in a file of digests: the kind of plan, the seed and the digest.
const digestLine = "%s %d %016x\n"

// TestDigests shows that a change leaves the proxy's behaviour as it is. Write the digests before the
// change, and compare them after it:
//
//	go test ./test/simulate -run TestDigests -seeds 1000 -write-digests $PWD/digests.txt
//	go test ./test/simulate -run TestDigests -compare-digests $PWD/digests.txt
func TestDigests(t *testing.T) {
	switch {
	case *writeFlag != "" && *compareFlag != "":
		t.Fatal("use either -write-digests or -compare-digests")
	case *writeFlag != "":
		var file []byte
		for _, kind := range steadyKinds {
			for i := range uint64(seeds()) {
				p := kinds[kind](*firstFlag + i)
				file = fmt.Appendf(file, digestLine, kind, p.seed, steadyDigest(t, p))
			}
		}
		if err := os.WriteFile(*writeFlag, file, 0o644); err != nil {
			t.Fatal(err)
		}
	case *compareFlag != "":
		compareDigests(t, *compareFlag)
	default:
		t.Skip("run it with -write-digests FILE or -compare-digests FILE")
	}
}

func compareDigests(t *testing.T, name string) {
	file, err := os.ReadFile(name)
	if err != nil {
		t.Fatal(err)
	}
	lines, different := 0, 0
	for line := range strings.Lines(string(file)) {
		lines++
		var kind string
		var seed, digest uint64
		_, err := fmt.Sscanf(line, digestLine, &kind, &seed, &digest)
		if err != nil || kinds[kind] == nil {
			t.Fatalf("%s:%d: %q is no line of -write-digests", name, lines, line)
		}
		p, same := kinds[kind](seed), false
		for try := 0; try < tries && !same; try++ {
			same = simulate(t, p, options{loud: true}).digest == digest
		}
		if !same {
			different++
			t.Errorf("the trace has changed; compare it before and after the change: %s", again(p, options{}))
		}
	}
	if lines == 0 {
		t.Errorf("%s has no digests", name)
	}
	t.Logf("%d of %d traces have changed", different, lines)
}

// difference returns the first lines in which two traces differ. It ignores the proxy's log.
func difference(a, b []string) string {
	pure := func(lines []string) (out []string) {
		for _, l := range lines {
			if len(l) < 16 || l[12:18] != "      " {
				out = append(out, l)
			}
		}
		return out
	}
	a, b = pure(a), pure(b)
	for i := range min(len(a), len(b)) {
		if anyProducer(a[i]) != anyProducer(b[i]) {
			return fmt.Sprintf("line %d:\n%s\n%s", i, a[i], b[i])
		}
	}
	return fmt.Sprintf("they have %d and %d lines", len(a), len(b))
}
