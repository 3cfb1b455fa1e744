package fields

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/oncegate/oncegate/internal/ids/identity"
)

// Degree says how much two records differ.
type Degree uint8

// The degrees, from the least.
const (
	Equal   Degree = iota // in record key, value and headers. JSON counts by its parsed value
	InTimes               // they differ only in times and traces
	InMore
)

// Differences collects the parts in which pairs of records differ, each with its highest degree.
type Differences map[string]Degree

// Compare returns how much two rows differ, and adds the parts to found.
func (t *Table) Compare(a, b *Row, found Differences) Degree {
	hasOneContent := a.meaning == b.meaning
	if hasOneContent && a.headers == b.headers {
		return Equal
	}
	highest, inContent := InTimes, false
	for x, y := a.cells, b.cells; len(x) > 0 || len(y) > 0; {
		var differing Cell
		inBoth := len(x) > 0 && len(y) > 0 && x[0].column() == y[0].column()
		switch {
		case inBoth && x[0] == y[0]:
			x, y = x[1:], y[1:]
			continue
		case inBoth:
			differing, x, y = x[0], x[1:], y[1:]
		case len(y) == 0 || len(x) > 0 && x[0] < y[0]:
			differing, x = x[0], x[1:]
		default:
			differing, y = y[0], y[1:]
		}
		c := t.Columns[differing.column()]
		inContent = inContent || c.Kind != identity.KindHeader
		if c.IsContainer() || hasOneContent && isField(c.Part) {
			continue
		}
		degree := InMore
		// A time that only one record has, such as deleted_at, is a real difference.
		if c.IsTrace() || inBoth && (t.IsTime(c) || slices.Contains(t.Ignored, c)) {
			degree = InTimes
		}
		highest = max(highest, degree)
		name := t.NameOf(c.Part)
		// A name that only one record of a whole table has is rather the key of a map than a flag.
		if name != Content && (c.Rows > 1 || name != c.Part || !isField(name)) {
			found[name] = max(found[name], degree)
		}
	}
	if a.restOfHeaders != b.restOfHeaders || !hasOneContent && (a.rest != b.rest || !inContent) {
		return InMore
	}
	return highest
}

// Parts returns the parts with this degree or a higher one, sorted. It never returns nil.
func (d Differences) Parts(minDegree Degree) []string {
	parts := slices.AppendSeq([]string{}, maps.Keys(d))
	slices.Sort(parts)
	return slices.DeleteFunc(parts, func(part string) bool { return d[part] < minDegree })
}

// InContent reports whether one of the parts is no header.
func (d Differences) InContent() bool {
	return slices.ContainsFunc(d.Parts(Equal), func(part string) bool { return !isHeader(part) })
}

// Some lists the first few parts in which records differ, for use in a sentence.
func Some(parts []string) string {
	const maxShown = 5
	var names []string
	for _, p := range parts[:min(len(parts), maxShown)] {
		names = append(names, Short(p))
	}
	switch {
	case len(parts) == 0:
		return "a part that can't be named"
	case len(parts) > maxShown:
		return fmt.Sprintf("%s and %d more", strings.Join(names, ", "), len(parts)-maxShown)
	}
	return strings.Join(names, ", ")
}

// Short shortens a part for a line of text. A part has only printable characters, but it may be
// long.
func Short(part string) string {
	const half = 40
	if all := []rune(part); len(all) > 2*half+3 {
		return string(all[:half]) + "..." + string(all[len(all)-half:])
	}
	return part
}
