package simulate

import (
	"errors"
	"fmt"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"time"

	"github.com/oncegate/oncegate/test/sheet"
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
	return errors.Join(p.totals().Write(filepath.Join(dir, "simulate.csv")), p.bugs().Write(filepath.Join(dir, "simulate-bugs.csv")))
}

const invariants = `The whole proxy, with its journal, runs between model clients and model brokers, with an in-memory network and simulated time. The seed determines the clients, the network and the faults. The workloads contain many repetitions, since these are hard to tell from retries: equal records, also from several producers with the same client id, equal or missing timestamps, a new process for each message, clients that close or reset the connection before the answer, acks=0.
In every run, each of these must be true:
- Each acknowledged record has its own copy in the log.
- There are no duplicates except those that the promise allows.
- If a client got an error for a batch, the batch is not sent to a broker any more, unless the client retries it.
- Each producer's records are in order, and no key ends with an old value.
- Clients get the right offsets, and answers in the order of their requests.
- Every request is answered, or its connection is closed, in limited time.
The control runs the same plans without producer ids and stamping. It doesn't check order and duplicates.
Only producers without a producer id have duplicates that the promise allows. They come from retries after the client has reset its connection, while the old connection still seems to be alive, or after Oncegate was restarted without STATE_DIR.
After a restart, a broker knows fewer of a producer's last batches. It refuses the retry of an older one as out of order, also without Oncegate.
`

const invariantsOfKeys = `With keys, the topic has a rule, and the applications repeat keys of other producers, sessions and partitions. With a shared store, up to three Oncegates run at the same time, and clients move between them. The control has no rule and no store. In every run, each of these must be true:
- When a client gets a success, a record with each of its keys is in the log.
- The log has each key once, and in a partition to which it was sent.
- An offset is right, or it is -1.
- An idempotent producer gets no success for a batch while an earlier one is missing.
The promise allows a duplicate if the keys were lost with the store, or with an Oncegate without STATE_DIR. Or the store was down, and IDEMPOTENCY_STORE_DOWN is forward. Or the record has acks=0, and a fault has struck. Or it has neither a key nor a producer id. No excuse allows more copies than the record was sent.
`

const aboutBugs = "These runs show that the checks find bugs. The proxy's requests, answers or settings are changed so that it seems to have a bug. Each bug must be found within 200 seeds. The plan that found it is then reduced as long as it still fails; without the bug it must not fail."

func (p *page) circumstances() string {
	return fmt.Sprintf("Written by `make simulate` (seeds %d to %d) in %v on one CPU, with Oncegate %s, %s, %s.\n",
		*firstFlag, *firstFlag+uint64(p.seeds[noKeys].runs)-1, p.took.Round(time.Second), revision(), runtime.Version(), runtime.GOOS+"/"+runtime.GOARCH)
}

// totals has a row for each figure and place of keys.
func (p *page) totals() *sheet.Sheet {
	rows := sheet.New(p.circumstances()+invariants+invariantsOfKeys, "keys", "figure", "through Oncegate", "control")
	for place := range keyPlaces {
		s, c := &p.seeds[place], &p.control[place]
		row := func(what string, through, control int) { rows.Add(placeNames[place], what, through, control) }
		row("seeds", s.runs, c.runs)
		row("producers", s.producers, c.producers)
		row("records", s.records, c.records)
		row("acknowledged records", s.acknowledged, c.acknowledged)
		row("batches", s.batches, c.batches)
		row("retries of batches by clients", s.retries, c.retries)
		row("faults", s.faults(), c.faults())
		row("seeds with a broken invariant", s.broken, c.broken)
		row("lost records", s.lost, c.lost)
		if place == noKeys {
			row("records that are not unique", s.repeated, c.repeated)
			row("duplicates against the promise", s.forbidden, c.duplicates)
			row("batches acknowledged without an offset", s.withoutOffset, c.withoutOffset)
			row("batches that their broker had forgotten when they were retried", s.forgotten, c.forgotten)
		} else {
			row("keys", s.keys, c.keys)
			row("records that repeat a key", s.repeats, c.repeats)
			row("duplicates against the promise", s.duplicates-s.allowed, c.duplicates-c.allowed)
		}
		row("duplicates that the promise allows", s.allowed, c.allowed)
		for a, name := range actionNames[:elect] {
			row("fault: "+name, s.struck[a], c.struck[a])
		}
	}
	return rows
}

// bugs has a row for each planted bug.
func (p *page) bugs() *sheet.Sheet {
	rows := sheet.New(p.circumstances()+aboutBugs, "bug", "keys", "found by seed", "violation", "clients, batches and faults in the plan", "in the reduced plan")
	for _, f := range p.planted {
		rows.Add(f.bug, placeNames[f.plan.keys.place], f.plan.seed, f.found, f.plan.size(), f.shrunk.size())
	}
	return rows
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
