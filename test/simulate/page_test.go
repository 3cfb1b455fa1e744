package simulate

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"time"
)

// results collects the results of all tests for the page.
var results page

type page struct {
	seeds   [keyPlaces]tally
	took    time.Duration
	control [keyPlaces]tally
	planted []plantedFind
}

// plantedFind is a planted bug with the first plan that found it and the smallest one that does.
type plantedFind struct {
	bug          bug
	plan, shrunk plan
	found        string
}

func (p *page) write(dir string) error {
	if slices.Contains(p.seeds[:], tally{}) || slices.Contains(p.control[:], tally{}) || len(p.planted) != int(bugs)-1 {
		return errors.New("-results: run TestSeeds, TestControl and TestPlantedBugsAreFound together")
	}
	return os.WriteFile(filepath.Join(dir, "simulate.md"), []byte(p.String()), 0o644)
}

func (p *page) String() string {
	var b strings.Builder
	line := func(format string, args ...any) { fmt.Fprintf(&b, format+"\n", args...) }
	s, c := &p.seeds[noKeys], &p.control[noKeys]
	line("# Simulation: the whole proxy under seeded faults\n")
	line("Written by `make simulate` (seeds %d to %d) in %v on one CPU, with Oncegate %s, %s, %s.\n", *firstFlag, *firstFlag+uint64(s.runs)-1, p.took.Round(time.Second), revision(), runtime.Version(), runtime.GOOS+"/"+runtime.GOARCH)
	line("The whole proxy, with its journal, runs between model clients and model brokers, with an in-memory network and simulated time. The seed determines the clients, the network and the faults ([test/simulate](../../test/simulate)). The workloads contain many repetitions, since these are hard to tell from retries: equal records, also from several producers with the same client id, equal or missing timestamps, a new process for each message, clients that close or reset the connection before the answer, acks=0.\n")
	line("In every run, each of these must be true:\n")
	line("- Each acknowledged record has its own copy in the log.")
	line("- There are no duplicates except those that the promise allows.")
	line("- If a client got an error for a batch, the batch is not sent to a broker any more, unless the client retries it.")
	line("- Each producer's records are in order, and no key ends with an old value.")
	line("- Clients get the right offsets, and answers in the order of their requests.")
	line("- Every request is answered, or its connection is closed, in limited time.\n")
	line("| | through Oncegate | control: the same plans without producer ids and stamping |")
	line("|---|---|---|")
	row := func(what string, of func(*tally) int) { line("| %s | %d | %d |", what, of(s), of(c)) }
	row("seeds", func(t *tally) int { return t.runs })
	row("producers", func(t *tally) int { return t.producers })
	row("records", func(t *tally) int { return t.records })
	row("records that are not unique", func(t *tally) int { return t.repeated })
	row("acknowledged records", func(t *tally) int { return t.acknowledged })
	row("batches", func(t *tally) int { return t.batches })
	row("retries of batches by clients", func(t *tally) int { return t.retries })
	row("faults", (*tally).faults)
	line("| **seeds with a broken invariant (the control doesn't check order and duplicates)** | **%d** | **%d** |", s.broken, c.broken)
	line("| **lost records: acknowledged, but without their own copy** | **%d** | **%d** |", s.lost, c.lost)
	line("| **duplicates against the promise** | **%d** | %d |", s.forbidden, c.duplicates)
	line("| duplicates that the promise allows (1) | %d | |", s.allowed)
	line("| batches acknowledged without an offset | %d | |", s.withoutOffset)
	line("| batches that their broker had forgotten when they were retried (2) | %d | |\n", s.forgotten)
	line("(1) Only producers without a producer id have them. They come from retries after the client has reset its connection, while the old connection still seems to be alive, or after Oncegate was restarted without `STATE_DIR`. (2) After a restart, a broker knows fewer of a producer's last batches. It refuses the retry of an older one as out of order, also without Oncegate.\n")
	line("## Faults\n")
	line("| fault | through Oncegate | control |")
	line("|---|---|---|")
	for a, name := range actionNames[:cutStore] {
		line("| %s | %d | %d |", name, s.struck[a], c.struck[a])
	}
	p.keys(line)
	line("\n## Planted bugs\n")
	line("These runs show that the checks find bugs. The proxy's requests, answers or settings are changed so that it seems to have a bug. Each bug must be found within 200 seeds. The plan that found it is then reduced as long as it still fails; without the bug it must not fail.\n")
	line("| bug | keys | found by seed | violation | clients, batches and faults in the plan | in the reduced plan |")
	line("|---|---|---|---|---|---|")
	for _, f := range p.planted {
		line("| %s | %s | %d | %s | %v | %v |", f.bug, placeNames[f.plan.keys.place], f.plan.seed, f.found, f.plan.size(), f.shrunk.size())
	}
	line("\n## How to repeat a failing seed\n")
	f := p.planted[slices.IndexFunc(p.planted, func(f plantedFind) bool { return f.bug == retryIsNew })]
	line("This command runs a seed and prints its trace. If the seed fails, it also prints a reduced plan. Here it has one of the planted bugs:\n")
	line("    %s\n", again(f.plan, options{bug: f.bug}))
	line("The plan of this seed:\n\n```\n%v```\n\nThe reduced plan:\n\n```\n%v```\n\nIt ends with `%s`.", f.plan, f.shrunk, f.found)
	return b.String()
}

// keys writes the section about topics with keys.
func (p *page) keys(line func(format string, args ...any)) {
	line("\n## Idempotency keys\n")
	line("In these plans the topic has a [rule](../keys.md). The applications repeat keys of other producers, sessions and partitions. With a shared store, up to three Oncegates run at the same time, and clients move between them. In every run, each of these must be true:\n")
	line("- When a client gets a success, a record with each of its keys is in the log.")
	line("- The log has each key once, and in a partition to which it was sent.")
	line("- An offset is right, or it is −1.")
	line("- An idempotent producer gets no success for a batch while an earlier one is missing.\n")
	line("| | keys in memory | its control | a shared store | its control |")
	line("|---|---|---|---|---|")
	row := func(what string, of func(*tally) int) {
		line("| %s | %d | %d | %d | %d |", what, of(&p.seeds[inMemory]), of(&p.control[inMemory]), of(&p.seeds[inStore]), of(&p.control[inStore]))
	}
	row("seeds", func(t *tally) int { return t.runs })
	row("records", func(t *tally) int { return t.records })
	row("keys", func(t *tally) int { return t.keys })
	row("records that repeat a key", func(t *tally) int { return t.repeats })
	row("retries of batches by clients", func(t *tally) int { return t.retries })
	row("**seeds with a broken invariant**", func(t *tally) int { return t.broken })
	row("**lost messages**", func(t *tally) int { return t.lost })
	row("**duplicates, except those that the promise allows**", func(t *tally) int { return t.duplicates - t.allowed })
	row("duplicates that the promise allows (3)", func(t *tally) int { return t.allowed })
	for a, name := range actionNames {
		row("fault: "+name, func(t *tally) int { return t.struck[a] })
	}
	line("\nThe controls have no rule, no store, no producer ids and no stamping. (3) The keys were lost with the store, or with an Oncegate without `STATE_DIR`. Or the store was down, and `IDEMPOTENCY_STORE_DOWN` is `forward`. Or the record has acks=0, and a fault has struck. Or it has neither a key nor a producer id. No excuse allows more copies than the record was sent.")
}

// size returns the numbers of clients, batches and faults of a plan.
func (p plan) size() string {
	batches := 0
	for _, c := range p.clients {
		batches += c.batches * len(c.partitions)
	}
	return fmt.Sprintf("%d, %d, %d", len(p.clients), batches, len(p.faults))
}

func revision() string {
	out, err := exec.Command("git", "rev-parse", "--short", "HEAD").Output()
	if err != nil {
		return "of an unknown revision"
	}
	return strings.TrimSpace(string(out))
}
