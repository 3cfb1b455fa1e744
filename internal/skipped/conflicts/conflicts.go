// Package conflicts finds out how the messages that a rule skips differ from the stored ones. The proxy keeps only a digest
// of a stored message's compared parts. So it can't tell a repeat with a new time from another message, and does not see
// a flag that compare= lacks. This package reads the originals of a sample from Kafka. It keeps names of fields, but no content.
// No write waits for it, and no decision of the proxy depends on it.
package conflicts

import (
	"context"
	"maps"

	"github.com/oncegate/oncegate/internal/ids/fields"
	"github.com/oncegate/oncegate/internal/ids/identity"
)

// Finding counts the sampled conflicts of one topic.
type Finding struct {
	Retimed   int // they differ from the stored message only in times and traces
	Different int // they differ in more
	Unread    int // the stored message could not be read
	// Steady is a value for compare= under which the retimed ones are no conflicts. It may be empty.
	Steady string

	parts fields.Differences
}

// OnlyRetimed reports whether the conflicts look like repeats with a new time.
func (f Finding) OnlyRetimed() bool { return f.Different == 0 && f.Retimed > f.Unread }

// Parts returns the headers and fields that differ, for use in a sentence. It names times and traces only if
// nothing else differs.
func (f Finding) Parts() string {
	if f.Different > 0 {
		return fields.Some(f.parts.Parts(fields.InMore))
	}
	return fields.Some(f.parts.Parts(fields.InTimes))
}

// with returns the finding with the conflicts of a sample added.
func (f Finding) with(ctx context.Context, e *examination) Finding {
	table := fields.Table{Census: e.census} // has a stored message, and then its conflict
	for _, p := range e.pairs {
		if p.original == nil {
			f.Unread++
			continue
		}
		for _, r := range []*identity.Record{p.original, p.skipped} {
			parts, omitted, _ := e.reader.List(ctx, r, identity.ForIDs) // after an error, the value is compared as a whole
			table.Add(r, parts, omitted...)
		}
	}
	parts := make(fields.Differences)
	maps.Copy(parts, f.parts)
	for i := 0; i+1 < len(table.Rows); i += 2 {
		switch table.Compare(&table.Rows[i], &table.Rows[i+1], parts) {
		case fields.InMore:
			f.Different++
		case fields.InTimes:
			f.Retimed++
		}
	}
	if len(f.parts) < maxParts {
		f.parts = parts
	}
	if len(table.Rows) > 0 {
		f.Steady, _ = table.Steady(e.id.Parts(), parts) // if the fields don't fit, the user has to choose
	}
	return f
}
