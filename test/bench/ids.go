package main

import (
	"fmt"
	"io"
	"slices"

	"github.com/oncegate/oncegate/test/bench/load"
	"github.com/oncegate/oncegate/test/bench/null"
)

// idSources are the subjects of runIDs.
var idSources = []string{"header:id", "json:metadata.id"}

// runIDs compares a rule by header with one by a field in JSON. Both get the same records. They reject
// a record without an id, which ends the load: neither can be fast by finding nothing.
func (b *bench) runIDs() error {
	upstream, err := b.startNull(b.conns)
	if err != nil {
		return err
	}
	var subjects []*subject
	for _, by := range idSources {
		subjects = append(subjects, oncegateWith(by, "IDEMPOTENCY_KEYS="+null.Topic+" "+by+" enforce missing=reject"))
	}
	if err := b.startSubjects(subjects, upstream); err != nil {
		return err
	}
	var got lines
	for _, each := range []int{1, 16, 100} { // 16 fill a batch of the Java client's default size
		t, err := b.interleave("ids", load.Load{Keys: each, Orders: true, Connections: b.conns, InFlight: b.inFlight, Partitions: 1, Plain: true})
		if err != nil {
			return err
		}
		got.measured = append(got.measured, slices.Concat(t.rows...)...)
	}
	fmt.Fprintln(b.out)
	return writeIDs(b.out, map[string]*lines{"ids": &got})
}

func writeIDs(out io.Writer, all map[string]*lines) error {
	fmt.Fprint(out, "| messages in a batch | messages/s with `header:` | with `json:` | ratio |\n|---|---|---|---|\n")
	rate := (*measurement).requestsPerSecond
	for _, each := range values(all["ids"], func(m *measurement) int { return m.Keys }) {
		t := all["ids"].table(func(m *measurement) bool { return m.Keys == each })
		header, field, n := t.index(idSources[0]), t.index(idSources[1]), float64(each)
		fmt.Fprintf(out, "| %d | %.0f | %.0f | %s |\n", each, t.median(header, rate)*n, t.median(field, rate)*n, t.ratio(field, header, rate))
	}
	return nil
}
