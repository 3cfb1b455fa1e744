package scan

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/oncegate/oncegate/internal/audit"
)

// FindingKind says what an auditor found.
type FindingKind string

const (
	DuplicateBySequence FindingKind = "duplicate_by_sequence" // the same sequence numbers were stored before
	DuplicateByID       FindingKind = "duplicate_by_key"      // the same id was stored before
	DuplicateByContent  FindingKind = "duplicate_by_content"  // an equal record was stored before
	Gap                 FindingKind = "gap"                   // sequence numbers that no batch has
	OrderBreak          FindingKind = "order_break"           // a batch that was stored after a later one of its producer
)

// String returns the kind as a person reads it. The JSON form keeps the released name.
func (k FindingKind) String() string {
	if k == DuplicateByID {
		return "duplicate by id"
	}
	return strings.ReplaceAll(string(k), "_", " ")
}

// FindingKinds lists all kinds, in the order of a result.
var FindingKinds = []FindingKind{DuplicateBySequence, DuplicateByID, DuplicateByContent, Gap, OrderBreak}

// Finding is one thing that an auditor found.
type Finding struct {
	Kind        FindingKind  `json:"kind"`
	audit.Place              // of the record; for a gap, of the batch after it
	Records     int64        `json:"records"`         // how many records it concerns
	First       *audit.Place `json:"first,omitempty"` // the earlier copy, if it is known
	Range       *Sequences   `json:"sequences,omitempty"`
	Detail      string       `json:"detail,omitempty"`
}

// Sequences is a range of a producer's sequence numbers.
type Sequences struct {
	ProducerID int64 `json:"producer_id"`
	Epoch      int16 `json:"epoch"`
	First      int32 `json:"first"`
	Last       int32 `json:"last"`
}

func (s Sequences) String() string {
	return fmt.Sprintf("producer %d epoch %d sequence %d to %d", s.ProducerID, s.Epoch, s.First, s.Last)
}

func (f Finding) String() string {
	parts := []string{f.Place.String()}
	if f.First != nil {
		parts = append(parts, "first at "+f.First.String())
	}
	if f.Range != nil {
		parts = append(parts, f.Range.String())
	}
	if f.Detail != "" {
		parts = append(parts, f.Detail)
	}
	return strings.Join(parts, "  ")
}

// Count says how often a kind was found, and how many records it concerns.
type Count struct {
	Found   int64 `json:"found"`
	Records int64 `json:"records"`
}

// findings counts all findings and keeps the first few of each kind, by their
// place in the topic. They are not found in that order.
type findings struct {
	keep   int // of each kind
	counts map[FindingKind]*Count
	kept   map[FindingKind][]Finding
}

func newFindings(keep int) *findings {
	return &findings{keep: keep, counts: make(map[FindingKind]*Count), kept: make(map[FindingKind][]Finding)}
}

// check adds kinds to the result, even if none is found.
func (f *findings) check(kinds ...FindingKind) {
	for _, k := range kinds {
		f.counts[k] = &Count{}
	}
}

func (f *findings) add(x Finding) {
	c := f.counts[x.Kind]
	c.Found++
	c.Records += x.Records
	if f.keep == 0 {
		return
	}
	kept := append(f.kept[x.Kind], x)
	if len(kept) >= 8*f.keep {
		kept = f.first(kept)
	}
	f.kept[x.Kind] = kept
}

func (f *findings) first(kept []Finding) []Finding {
	slices.SortStableFunc(kept, func(a, b Finding) int {
		return cmp.Or(cmp.Compare(a.Partition, b.Partition), cmp.Compare(a.Offset, b.Offset))
	})
	return kept[:min(len(kept), f.keep)]
}

// list returns the findings that were kept, by kind.
func (f *findings) list() []Finding {
	var all []Finding
	for _, k := range FindingKinds {
		all = append(all, f.first(f.kept[k])...)
	}
	return all
}
