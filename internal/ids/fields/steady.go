package fields

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/oncegate/oncegate/internal/ids/identity"
)

// Steady returns a value for a rule's option compare=: the record key and the fields, without the traces, the parts
// in differing, and the parts of the id. A time that no repeat has changed stays, since it may be a due date.
// An object that has none of these is named as a whole. Steady returns ""
// if no part is left.
//
// A message that differs only in a part that compare= lacks is skipped as a repeat. So if compare= can't have them all,
// Steady returns none, and an error that says why.
func (t *Table) Steady(id []string, differing Differences) (string, error) {
	var steady, changing []string
	for _, c := range t.Columns {
		switch {
		case c.Kind == identity.KindHeader, c.Kind == identity.KindCloudEvents, c.IsContainer():
		case c.IsTrace():
			changing = append(changing, c.Part)
		case t.differs(c, differing):
			// Only its parent is known to differ, so this time may be a due date beside the one that changes.
			if name := t.NameOf(c.Part); name != c.Part && !t.IsRare(c) {
				return "", cantNameAll(name)
			}
			changing = append(changing, c.Part)
		case !slices.Contains(id, c.Part):
			steady = append(steady, c.Part)
		}
	}
	changes := make(map[string]bool) // the changing parts, and the objects around them
	for _, part := range changing {
		for path := range steps(part) {
			changes[path] = true
		}
	}
	omitted, err := t.steadyOmissions(id, changes)
	if err != nil {
		return "", err
	}
	var chosen []string
	for _, part := range append(steady, omitted...) {
		part = outermost(part, changes)
		switch name := t.NameOf(part); {
		case slices.Contains(chosen, part):
		case name != part:
			return "", cantNameAll(name)
		case arrayOf(part) != "": // a later message may have more items
			return "", cantNameAll(arrayOf(part))
		case len(chosen) == identity.MaxParts:
			return "", fmt.Errorf("the messages have more fields than the %d that compare= can name", identity.MaxParts)
		default:
			chosen = append(chosen, part)
		}
	}
	if len(chosen) > 0 && !canCompare(id, chosen) {
		return "", errors.New("compare= can't name all fields of the messages, as if they have several formats")
	}
	return strings.Join(chosen, "+"), nil
}

// Unsteady returns a value for a rule's option ignore=: the traces in the value, and the times in differing. That is safer than
// Steady, since a field that is added later counts. It returns "" if there are none, if ignore= can't name them all, or if
// differing has any other field.
func (t *Table) Unsteady(c identity.Comparison, differing Differences) string {
	var parts []string
	for _, column := range t.Columns {
		switch part := column.Part; {
		case column.Kind == identity.KindHeader, !column.IsTrace() && !t.differs(column, differing):
		case !column.IsTrace() && !t.IsTime(column), t.NameOf(part) != part, arrayOf(part) != "":
			return ""
		default:
			parts = append(parts, part)
		}
	}
	return IgnoreFor(c, parts)
}

// differs reports whether a column is among some differences. The seconds of a time are if its nanoseconds are.
func (t *Table) differs(c *Column, all Differences) bool {
	if _, is := all[c.Part]; is || !t.IsTime(c) {
		return is
	}
	for part := range all {
		if part == t.NameOf(c.Part) {
			return true
		}
		if whole := partOfTime.ReplaceAllString(c.Part, "."); whole != c.Part && strings.HasPrefix(part, whole) {
			return true
		}
	}
	return false
}

// arrayOf returns the array into whose first item a path leads, or "".
func arrayOf(part string) string {
	for path, name := range steps(part) {
		if name == "0" {
			return strings.TrimSuffix(path, ".0")
		}
	}
	return ""
}

// steadyOmissions returns the parts that compare= needs although they are no columns, sorted.
func (t *Table) steadyOmissions(id []string, changes map[string]bool) (steady []string, err error) {
	var unnamed []string
	for o := range t.omitted {
		c := Column{Part: o.Part, Kind: identity.KindJSON}
		c.readName()
		switch {
		case o.IsPartial && (o.Part == "" || changes[o.Part]):
			unnamed = append(unnamed, t.NameOf(o.Part))
		case !changes[o.Part] && !c.namesTrace && !slices.Contains(id, o.Part):
			steady = append(steady, o.Part)
		}
	}
	if len(unnamed) > 0 {
		return nil, cantNameAll(slices.Min(unnamed))
	}
	slices.Sort(steady)
	return steady, nil
}

func cantNameAll(parent string) error {
	if !isField(parent) {
		parent = "the value"
	}
	return fmt.Errorf("compare= can't name all that is in %s without its times and traces", Short(parent))
}

// outermost returns the largest object around a field that has none of the changing parts, or the field itself.
func outermost(part string, changes map[string]bool) string {
	for path := range steps(part) {
		if !changes[path] {
			return path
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
