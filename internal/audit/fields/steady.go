package fields

import (
	"slices"
	"strings"

	"github.com/oncegate/oncegate/internal/ids/identity"
)

// Steady returns a value for a rule's option compare=: the record key and the fields, without the times and traces,
// the parts in differing, and the parts of the id. An object that has none of these is named as a whole. Of too many
// parts, those near the top are chosen. Steady returns "" if no part is left.
func (t *Table) Steady(id []string, differing Differences) string {
	var steady, changing []string
	for _, c := range t.Columns {
		_, differs := differing[c.Part]
		switch {
		case c.Kind == identity.KindHeader, c.Kind == identity.KindCloudEvents, c.IsContainer():
		case differs, c.IsTrace(), t.IsTime(c):
			changing = append(changing, c.Part)
		case !t.IsRare(c) && !slices.Contains(id, c.Part):
			steady = append(steady, c.Part)
		}
	}
	var chosen []string
	for _, part := range steady {
		part = outermost(part, changing)
		if !slices.Contains(chosen, part) && canCompare(id, append(slices.Clip(chosen), part)) {
			chosen = append(chosen, part)
		}
	}
	return strings.Join(chosen, "+")
}

// outermost returns the largest object around a field that has none of the changing parts, or the field itself.
func outermost(part string, changing []string) string {
	for i := 0; i < len(part); i++ {
		hasPrefix := func(other string) bool { return strings.HasPrefix(other, part[:i+1]) }
		switch {
		case part[i] == '\\':
			i++
		case part[i] == '.' && !slices.ContainsFunc(changing, hasPrefix):
			return part[:i]
		}
	}
	return part
}

// canCompare reports whether a rule with this id can have these parts in compare=.
func canCompare(id, parts []string) bool {
	text := strings.Join(parts, "+")
	compare, err := identity.Parse(text)
	if err != nil || strings.ContainsAny(text, ",;") { // they separate options and rules
		return false
	}
	by, err := identity.Parse(strings.Join(id, "+"))
	return err == nil && !by.ReadsOtherFormat(compare)
}
