package simulate

import (
	"flag"
	"fmt"
	"maps"
	"os"
	"runtime"
	"runtime/debug"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/rcrowley/go-metrics"

	"github.com/oncegate/oncegate/test/kit/figures"
	"github.com/oncegate/oncegate/test/kit/tier"
)

var (
	seedFlag    = flag.Uint64("seed", 0, "the seed that TestSeed runs; it prints the trace")
	seedsFlag   = flag.Int("seeds", 0, "how many seeds of each kind TestSeeds and TestDigests run (default 300, with -short or without -run 20); TestControl and TestDeterminism run a tenth of them")
	idsFlag     = flag.String("keys", "none", "the kind of plan for TestSeed: none, memory, shared, memory-payments, shared-payments, filled or tried")
	firstFlag   = flag.Uint64("first", 1, "the first seed")
	timeFlag    = flag.Duration("for", 9*time.Minute, "time limit of TestSeeds and of TestControl for each kind of plan; they fail if it is too short for all seeds")
	bugFlag     = flag.String("bug", "none", "the `name` of a planted bug for TestSeed")
	controlFlag = flag.Bool("control", false, "run TestSeed without deduplication")
)

// With one processor, the order in which the proxy's goroutines run depends on almost nothing but
// the plan.
func TestMain(m *testing.M) {
	flag.Parse()
	runtime.GOMAXPROCS(1)
	debug.SetGCPercent(800)      // the heap is so small that collecting would take a third of the time
	metrics.UseNilMetrics = true // sarama's meters would start a goroutine that outlives the bubble
	os.Exit(m.Run())
}

// isShort reports whether the tests run in their short form: with -short, or if -run does not name them. The long form would
// outlast the time limit of a plain go test.
func isShort() bool { return !tier.AreNamed() }

// seeds returns how many seeds of each kind of plan a test runs.
func seeds() int {
	switch {
	case *seedsFlag > 0:
		return *seedsFlag
	case isShort():
		return 20
	}
	return 300
}

// tenth returns a tenth of seeds, but at least least, or in the short form at least 10.
func tenth(least int) int {
	if isShort() {
		least = 10
	}
	return max(least, seeds()/10)
}

// eachPlace runs a subtest for the plans without ids, with ids in memory, and with a shared store.
func eachPlace(t *testing.T, test func(*testing.T, idPlace)) {
	for place := range idPlaces {
		t.Run("keys="+placeNames[place], func(t *testing.T) { test(t, place) })
	}
}

// In each of many plans, all invariants of the package comment must hold.
func TestSeeds(t *testing.T) {
	eachPlace(t, func(t *testing.T, place idPlace) {
		sum := many(t, place.plan, seeds(), options{})
		t.Logf("%d seeds, %d faults, %d batches, %d retries, %d keys, %d repeats of them; %d acknowledged records, %d of them lost; duplicates: %d that the promise allows, %d that it forbids; %d batches acknowledged without an offset, %d forgotten by their broker",
			sum.runs, sum.faults(), sum.batches, sum.retries, sum.keys, sum.repeats, sum.acknowledged, sum.lost, sum.allowed, sum.forbidden, sum.withoutOffset, sum.forgotten)
		figures.Printf("keys=%s: %d seeds, %d faults, %d records acknowledged, %d lost", placeNames[place], sum.runs, sum.faults(), sum.acknowledged, sum.lost)
		switch {
		case t.Failed():
		case sum.faults() < sum.runs:
			t.Errorf("only %d faults struck in %d runs", sum.faults(), sum.runs)
		case place != nowhere && sum.repeats == 0:
			t.Error("no application has repeated a key")
		case place == inStore && sum.pipelines == 0:
			t.Error("no claim has travelled through the simulated network, so no fault could strike one")
		}
	})
}

// TestControl runs the same plans without deduplication. There must be duplicates: otherwise the
// faults would be harmless, and TestSeeds would show nothing. If the checks find a lost record
// here, they are wrong.
func TestControl(t *testing.T) {
	eachPlace(t, func(t *testing.T, place idPlace) {
		sum := many(t, place.plan, tenth(100), options{control: true})
		t.Logf("control, without deduplication: %d seeds, %d batches, %d faults, %d repeats of keys: %d duplicates", sum.runs, sum.batches, sum.faults(), sum.repeats, sum.duplicates)
		if sum.duplicates <= sum.repeats {
			t.Error("the faults caused no duplicates, so the test has shown nothing")
		}
	})
}

// TestSeed runs one seed and prints its trace. If the seed fails, it also prints the smallest plan
// that still fails.
func TestSeed(t *testing.T) {
	if *seedFlag == 0 {
		t.Skip("run it with -seed N")
	}
	draw := kinds[*idsFlag]
	if draw == nil {
		t.Fatalf("-keys %q is unknown; use one of %q", *idsFlag, slices.Sorted(maps.Keys(kinds)))
	}
	var names []string
	for g := range bugs {
		names = append(names, g.String())
	}
	o := options{control: *controlFlag, bug: bug(slices.Index(names, *bugFlag)), loud: true}
	if o.bug < 0 {
		t.Fatalf("-bug %q is unknown; use one of %q", *bugFlag, names[1:])
	}
	if o.bug != noBug && planted[o.bug].kind != "none" && *idsFlag == "none" {
		t.Fatalf("-bug %q needs -keys %s", o.bug, planted[o.bug].kind)
	}
	w := simulate(t, draw(*seedFlag), o)
	t.Logf("%v\n%s", w.plan, strings.Join(w.trace, "\n"))
	if len(w.found) > 0 {
		explain(t, w, o)
	}
}

// many runs n seeds and reports the first three that fail.
func many(t *testing.T, draw func(uint64) plan, n int, o options) (sum tally) {
	t.Helper()
	until := time.Now().Add(*timeFlag)
	for i := range uint64(n) {
		if time.Now().After(until) {
			t.Errorf("only %d of %d seeds were run in %v: use fewer seeds, or a longer time with -for", i, n, *timeFlag)
			break
		}
		w := simulate(t, draw(*firstFlag+i), o)
		sum.add(w.sum)
		if len(w.found) > 0 {
			explain(t, w, o)
			if sum.broken == 3 {
				break
			}
		}
	}
	return sum
}

// explain reports a run that broke an invariant. It prints the command that repeats the run, and
// the smallest plan that breaks the same invariant.
func explain(t *testing.T, w *world, o options) {
	t.Helper()
	invariant, _, _ := strings.Cut(w.found[0], ":")
	o.loud = false
	small := shrink(kinds[w.plan.kind](w.plan.seed), func(p plan) bool { return simulate(t, p, o).broke(invariant) })
	o.loud = true
	least := simulate(t, small, o)
	t.Errorf("seed %d fails: %s\nTo repeat it:\n\n  %s\n\nThe smallest plan that still fails:\n%v\n%s\n%s", w.plan.seed, w.found[0], again(w.plan, o), small, strings.Join(least.trace, "\n"), least.report())
}

// again returns the command that repeats the run of a plan's seed.
func again(p plan, o options) string {
	s := fmt.Sprintf("go test ./test/simulate -count=1 -v -run TestSeed$ -seed %d", p.seed)
	if p.ids.place != nowhere {
		s += " -keys " + p.kind
	}
	if o.control {
		s += " -control"
	}
	if o.bug != noBug {
		s += fmt.Sprintf(" -bug %q", o.bug)
	}
	return s
}

// shrink removes faults, clients, partitions and batches from a plan as long as it still fails.
func shrink(p plan, fails func(plan) bool) plan {
	for again := true; again; {
		again = false
		for _, candidate := range p.smaller() {
			if fails(candidate) {
				p, again = candidate, true
				break
			}
		}
	}
	return p
}

// smaller returns all plans in which one thing is removed or simpler.
func (p plan) smaller() (all []plan) {
	for i := range p.faults {
		q := p
		q.faults = without(p.faults, i)
		all = append(all, q)
	}
	for i := range p.clients {
		if len(p.clients) > 1 {
			q := p
			q.clients = without(p.clients, i)
			all = append(all, q)
		}
		for k := range p.clients[i].partitions {
			if len(p.clients[i].partitions) > 1 {
				all = append(all, p.with(i, func(c *clientPlan) { c.partitions = without(c.partitions, k) }))
			}
		}
		if p.clients[i].batches > 1 {
			all = append(all, p.with(i, func(c *clientPlan) { c.batches /= 2 }), p.with(i, func(c *clientPlan) { c.batches-- }))
		}
		for _, simpler := range []func(*clientPlan){
			func(c *clientPlan) { c.records = 1 },
			func(c *clientPlan) { c.wide = false },
			func(c *clientPlan) { c.shared = false },
			func(c *clientPlan) { c.hasty = false },
			func(c *clientPlan) { c.resets = false },
			func(c *clientPlan) { c.newTimes = false },
			func(c *clientPlan) { c.tries = 0 },
			func(c *clientPlan) { c.think = 0 },
			func(c *clientPlan) { c.withoutID = 0 },
			func(c *clientPlan) { c.variants = 0 },
			func(c *clientPlan) { c.roams = false },
			func(c *clientPlan) { c.site = 0 },
		} {
			if q := p.with(i, simpler); q.String() != p.String() {
				all = append(all, q)
			}
		}
	}
	return append(all, p.simplerStreams()...)
}

func (p plan) with(i int, change func(*clientPlan)) plan {
	p.clients = append([]clientPlan(nil), p.clients...)
	change(&p.clients[i])
	return p
}

func without[T any](all []T, i int) []T {
	return append(append([]T(nil), all[:i]...), all[i+1:]...)
}
