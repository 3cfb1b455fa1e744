package fields

import (
	"slices"

	"github.com/oncegate/oncegate/internal/ids/identity"
)

// Twins returns a column, and the others that hold the same values, such as a header that repeats a field.
func (t *Table) Twins(c *Column) (twins []*Column) {
	for _, other := range t.Columns {
		if other == c || other.Rows == c.Rows && other.texts == c.texts {
			twins = append(twins, other)
		}
	}
	isEventID := func(c *Column) bool { return c.Part == "header:ce_id" || c.Part == "json:id" }
	if event := t.Column(identity.KindCloudEvents.String()); event != nil && slices.ContainsFunc(twins, isEventID) {
		twins = append(twins, event)
	}
	return twins
}

// Lookalikes counts the rows that equal an earlier one but for times, traces and a new value in some twin columns.
func (t *Table) Lookalikes(twins []*Column) int {
	ignored := make([]bool, len(t.Columns))
	for i, c := range t.Columns {
		ignored[i] = slices.Contains(twins, c) || c.IsTrace() || c.IsContainer() || t.IsTime(c)
	}
	without, with := make(map[uint64]bool), make(map[uint64]bool)
	for i := range t.Rows {
		r := &t.Rows[i]
		own, ok := r.Get(twins[0])
		if !ok {
			continue
		}
		sum := r.rest + r.restOfHeaders + r.Scope
		for _, cell := range r.cells {
			if !ignored[cell.column()] {
				sum = (sum + uint64(cell)) * 0x9e3779b97f4a7c15
			}
		}
		without[sum] = true
		with[sum+uint64(own)] = true
	}
	return len(with) - len(without)
}
