package main

import (
	"fmt"

	"github.com/oncegate/oncegate/test/bench/load"
	"github.com/oncegate/oncegate/test/bench/null"
)

// idsGoal is the share of the throughput by header that a rule by a JSON field must reach.
const idsGoal = 0.8

// runIDs compares a rule by header with one by a field in JSON. Both get the same records. They reject
// a record without an id, which ends the load: neither can be fast by finding nothing.
func (b *bench) runIDs() error {
	upstream, err := b.startNull(b.conns)
	if err != nil {
		return err
	}
	var subjects []*subject
	for _, by := range []string{"header:id", "json:metadata.id"} {
		subjects = append(subjects, oncegateWith(by, "IDEMPOTENCY_KEYS="+null.Topic+" "+by+" enforce missing=reject"))
	}
	if err := b.startSubjects(subjects, upstream); err != nil {
		return err
	}
	rate := (*measurement).requestsPerSecond
	fmt.Fprintf(b.out, "\n%d producers without idempotence, %d batches in flight, values of 1,000 bytes:\n\n", b.conns, b.inFlight)
	fmt.Fprint(b.out, "| messages in a batch | `header:` messages/s | `json:` messages/s | ratio | goal | `header:` CPU µs per message | `json:` |\n|---|---|---|---|---|---|---|\n")
	for _, each := range []int{1, 16, 100} { // 16 fill a batch of the Java client's default size
		t, err := b.interleave("ids", load.Load{Keys: each, Orders: true, Connections: b.conns, InFlight: b.inFlight, Partitions: 1, Plain: true})
		if err != nil {
			return err
		}
		verdict, n := "met", float64(each)
		if middle(t.ratios(1, 0, rate)) < idsGoal {
			verdict = "missed"
		}
		fmt.Fprintf(b.out, "| %d | %.0f | %.0f | %s | ≥ %.1f: %s | %.2f | %.2f |\n", each, t.median(0, rate)*n, t.median(1, rate)*n, t.ratio(1, 0, rate), idsGoal, verdict,
			t.median(0, (*measurement).cpuPerRequest)/n, t.median(1, (*measurement).cpuPerRequest)/n)
	}
	return nil
}
