// Package conflicts finds out how the messages that a rule skips differ from the stored ones. The proxy keeps only a digest
// of a stored message's compared parts. So it can't tell a repeat with a new time from another message, and does not see
// a flag that compare= lacks. This package reads the originals of a sample from Kafka. It keeps names of fields, but no content.
// No write waits for it, and no decision of the proxy depends on it.
package conflicts

import (
	"context"
	"slices"

	"github.com/oncegate/oncegate/internal/ids/fields"
	"github.com/oncegate/oncegate/internal/ids/identity"
)

// Finding counts the sampled conflicts of one topic, since its rule has had its current comparison.
type Finding struct {
	Comparison identity.Comparison
	Groups     fields.Groups
	Unread     int // the stored message could not be read
	// Steady is a value for compare= under which the retimed ones are no conflicts. It may be empty.
	Steady string
}

// LooksHarmless reports whether the conflicts look like repeats with a new time. A rule that only observes reads no original, so
// it also counts repeats that only have other bytes.
func (f Finding) LooksHarmless() bool {
	isReal := func(g fields.Group) bool { return len(g.Parts) > 0 && !g.LooksLikeRepeats() }
	return !slices.ContainsFunc(f.Groups, isReal) && f.Groups.Count() > f.Unread
}

// Advice is fields.Groups.Advice.
func (f Finding) Advice() []string { return f.Groups.Advice(f.Comparison, f.Steady) }

// with returns the finding with the conflicts of a sample added.
func (f Finding) with(ctx context.Context, e *examination) Finding {
	if f.Comparison != e.Comparison {
		f = Finding{Comparison: e.Comparison}
	}
	table := fields.Table{Census: e.census} // has the retimed ones, and their originals
	for _, p := range e.pairs {
		d, isCompared := e.differenceOf(ctx, p)
		if !isCompared {
			f.Unread++
			continue
		}
		f.Groups = f.Groups.With(d)
		if !d.LooksLikeRepeats() {
			continue
		}
		for _, r := range []*identity.Record{p.original, p.skipped} {
			parts, omitted, _ := e.reader.List(ctx, r, identity.ForIDs) // after an error, the value is compared as a whole
			table.Add(r, parts, omitted...)
		}
	}
	times := make(fields.Differences)
	for _, g := range f.Groups {
		for _, part := range g.Parts {
			if g.LooksLikeRepeats() {
				times[part] = fields.InTimes
			}
		}
	}
	if len(table.Rows) > 0 {
		f.Steady, _ = table.Steady(e.id.Parts(), times) // if the fields don't fit, the user has to choose
	}
	return f
}

func (e *examination) differenceOf(ctx context.Context, p *pair) (d fields.Difference, isCompared bool) {
	if p.original == nil {
		return d, false
	}
	original, err := fields.ComparedOf(ctx, &e.reader, e.Comparison, p.original)
	if err != nil {
		return d, false
	}
	skipped, err := fields.ComparedOf(ctx, &e.reader, e.Comparison, p.skipped)
	if err != nil || !original.Meaning.IsKnown() || !skipped.Meaning.IsKnown() {
		return d, false
	}
	return e.census.Difference(e.Comparison, &original, &skipped), true
}
