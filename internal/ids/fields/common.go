package fields

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"github.com/oncegate/oncegate/internal/ids/identity"
)

// Limits of what Common returns.
const (
	maxCommon     = 20
	maxNameLength = 200
)

// Common finds the headers and fields that many records have. The zero value is ready for use.
type Common struct {
	records int
	parts   map[string]int
}

// Add counts the parts of one record.
func (c *Common) Add(parts []identity.Candidate) {
	if c.parts == nil {
		c.parts = make(map[string]int)
	}
	c.records++
	for _, p := range parts {
		if len(p.Part) <= maxNameLength {
			c.parts[p.Part]++
		}
	}
}

// Records returns how many records were added.
func (c *Common) Records() int { return c.records }

// Parts returns the most frequent parts. Among equally frequent ones, less nested fields come first. It
// leaves out rare ones, since their names may be content, such as the keys of a map. It never returns nil.
func (c *Common) Parts() []string {
	all := slices.AppendSeq([]string{}, maps.Keys(c.parts))
	all = slices.DeleteFunc(all, func(part string) bool { return c.parts[part] < min(2, c.records) || 4*c.parts[part] < c.records })
	all = slices.DeleteFunc(all, func(part string) bool {
		isCommon := func(path string) bool { return !isOfABusyUser(path, c.parts[part], c.records) }
		return nameOf(part, isCommon) != part
	})
	slices.SortFunc(all, func(a, b string) int {
		return cmp.Or(c.parts[b]-c.parts[a], strings.Count(a, ".")-strings.Count(b, "."), strings.Compare(a, b))
	})
	return all[:min(len(all), maxCommon)]
}
