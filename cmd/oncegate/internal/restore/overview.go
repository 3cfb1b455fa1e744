package restore

import (
	"bytes"
	"context"
	"slices"

	"github.com/oncegate/oncegate/internal/ids/identity"
)

// Overview sums up the conflicts that need a decision.
type Overview struct {
	Waiting  int
	Compared int          // of these, with their originals
	Parts    []PartDiffer // of compare=, the most frequent first
}

// PartDiffer says how many conflicts differ from their originals in a part.
type PartDiffer struct {
	Name  string
	Count int
}

func (req Request) overviewOf(ctx context.Context, letters *shown) Overview {
	o := Overview{Waiting: len(letters.isListed)}
	compared := slices.DeleteFunc(slices.Clone(letters.conflicts), func(one *Conflict) bool { return one.Stored == nil })
	o.Compared = len(compared)
	reader := identity.Reader{Registry: req.Rule.Registry, Topic: req.Topic.Name}
	compare, _ := identity.Of(req.Rule.Compare) // each letter was read with it
	for _, name := range compare.Parts() {
		part, err := identity.Of(name)
		if err != nil {
			continue
		}
		valueOf := func(r *identity.Record) []byte {
			values, _ := reader.ReadByValue(ctx, part, r) // after an error, the part is not named
			return bytes.Clone(values.Bytes)
		}
		differ := PartDiffer{Name: name}
		for _, one := range compared {
			if !bytes.Equal(valueOf(one.Stored), valueOf(&one.Record)) {
				differ.Count++
			}
		}
		if differ.Count > 0 {
			o.Parts = append(o.Parts, differ)
		}
	}
	slices.SortStableFunc(o.Parts, func(a, b PartDiffer) int { return b.Count - a.Count })
	return o
}
