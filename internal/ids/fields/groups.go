package fields

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/oncegate/oncegate/internal/ids/identity"
	"github.com/oncegate/oncegate/internal/ids/match"
)

// LooksLikeRepeats reports whether a rule may be advised to leave the parts out.
func (d Difference) LooksLikeRepeats() bool { return d.IsRetimed && !d.MayMatter }

// Group counts the conflicts that differ from their originals in the same parts.
type Group struct {
	Difference
	Count int `json:"count"`

	all Difference // with the lone names
}

// Groups sums up some conflicts. The largest group comes first.
type Groups []Group

// Limits of Groups. Conflicts with a wrong id can differ in anything.
const (
	maxGroups       = 20
	maxPartsInGroup = 20
)

// Shortened returns a difference as its group has it.
func (d Difference) Shortened() Difference {
	if len(d.Parts) > maxPartsInGroup {
		d.Parts, d.IsVague = d.Parts[:maxPartsInGroup], true
	}
	return d
}

// With returns the groups with one more conflict. It leaves all as they are, since the status page may be reading them.
func (all Groups) With(d Difference) Groups {
	d, all = d.Shortened(), slices.Clone(all)
	i := slices.IndexFunc(all, func(g Group) bool { return slices.Equal(g.all.Parts, d.Parts) })
	if i < 0 { // it takes the place of the smallest, so that a late kind of conflict shows
		i = min(len(all), maxGroups-1)
		all = append(all[:i], Group{})
	}
	all[i].Add(d)
	slices.SortFunc(all, Group.Compare)
	return all
}

// Add counts a conflict that has the group's parts, or is its first.
func (g *Group) Add(d Difference) {
	g.Count++
	if g.Count == 1 {
		g.all, g.Difference = d, d.withoutLone()
		return
	}
	g.all.IsRetimed, g.all.IsVague = g.all.IsRetimed && d.IsRetimed, g.all.IsVague || d.IsVague
	g.all.MayMatter = g.all.MayMatter || d.MayMatter
	g.Difference = g.all
}

// Compare puts the larger group first.
func (g Group) Compare(other Group) int {
	return cmp.Or(other.Count-g.Count, slices.Compare(g.all.Parts, other.all.Parts))
}

// String returns a text such as "25 differ in json:amount".
func (g Group) String() string {
	switch {
	case len(g.Parts) == 0 && g.Count == 1:
		return "1 equals its original under this rule"
	case len(g.Parts) == 0:
		return fmt.Sprintf("%d equal their originals under this rule", g.Count)
	case g.Count == 1:
		return "1 differs in " + Some(g.Parts)
	}
	return fmt.Sprintf("%d differ in %s", g.Count, Some(g.Parts))
}

// String lists the largest groups, for a sentence.
func (all Groups) String() string {
	const maxShown = 5
	var texts []string
	others := 0
	for n, g := range all {
		if n < maxShown {
			texts = append(texts, g.String())
		} else {
			others += g.Count
		}
	}
	if others > 0 {
		texts = append(texts, fmt.Sprintf("%d in other parts", others))
	}
	return strings.Join(texts, "; ")
}

// Parts returns the parts of all groups, sorted.
func (all Groups) Parts() (parts []string) {
	for _, g := range all {
		parts = append(parts, g.Parts...)
	}
	return sortedOnce(parts)
}

// Count returns how many conflicts the groups have.
func (all Groups) Count() (count int) {
	for _, g := range all {
		count += g.Count
	}
	return count
}

// Advice says how a rule can stop taking repeats for conflicts. Each item begins in lower case, and has no full stop. steady is a
// result of Table.Steady, or empty.
//
// What a rule does not compare is kept nowhere. So it offers to leave out only times and traces, and only for groups that
// differ in nothing else. Of a counter, nobody here knows who counts.
func (all Groups) Advice(c identity.Comparison, steady string) (items []string) {
	var times, counters []string
	isVague := false
	for _, g := range all {
		switch {
		case len(g.Parts) == 0:
		case g.LooksLikeRepeats():
			times, isVague = append(times, g.Parts...), isVague || g.IsVague
		default:
			counters = append(counters, slices.DeleteFunc(slices.Clone(g.Parts), func(part string) bool { return !isCounter(part) })...)
		}
	}
	if times = sortedOnce(times); len(times) > 0 {
		items = append(items, fmt.Sprintf("if a true repeat has a new time or trace in %s, %s", Some(times), leaveOut(c, times, isVague, steady)))
	}
	if counters = sortedOnce(counters); len(counters) > 0 {
		items = append(items, fmt.Sprintf("who counts in %s? If a sender counts its attempts, these may be repeats, and the rule can leave that part out. "+
			"If a consumer counts its retries, it sends them again on purpose, and that part belongs in the id (docs/reference/rules.md#what-may-join-an-id)", Some(counters)))
	}
	return items
}

// isCounter looks only at a part's own name, since an object such as "retry" may hold anything.
func isCounter(part string) (is bool) {
	for _, name := range steps(part) {
		is = match.LooksLikeCounter(name)
	}
	return is
}

func sortedOnce(parts []string) []string {
	slices.Sort(parts)
	return slices.Compact(parts)
}

// leaveOut says how a rule stops comparing some parts.
func leaveOut(c identity.Comparison, parts []string, isVague bool, steady string) string {
	ignore := IgnoreFor(c, parts)
	switch {
	case !c.IsWhole():
		return "remove that from compare="
	case isVague:
		return "name that very field with ignore= in the rule"
	case ignore == "" && steady != "" && c.Ignore == "":
		return "give the rule compare=" + steady
	case ignore == "":
		return "name the other fields with compare= in the rule"
	case c.Compare != "":
		return "replace compare= in the rule with ignore=" + ignore
	}
	return "give the rule ignore=" + ignore
}

// IgnoreFor returns the value of ignore= that adds some parts to a comparison's own, or "" if that option can't have them.
func IgnoreFor(c identity.Comparison, parts []string) string {
	text := strings.Join(sortedOnce(slices.Concat(c.Ignored(), parts)), "+")
	if _, err := identity.Parse(text); err != nil || slices.ContainsFunc(parts, func(part string) bool { return !strings.HasPrefix(part, "json:") }) {
		return ""
	}
	return text
}
