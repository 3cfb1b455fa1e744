package identity

import (
	"bytes"
	"slices"
)

// members puts the members of objects, maps and records into one order. It is a stack, since they
// are nested.
type members struct {
	all   []member
	spare []byte
	// foldsCase keeps the order of JSON members whose names differ only in their case. A decoder that ignores case, as Go's
	// does, takes the last of them.
	foldsCase bool
}

// member says where a member's name and value lie in the id.
type member struct{ start, value, end int }

// sort sorts the members from index first on by their names, and pops them. They are at the end of
// id. Members with the same name keep their order.
func (m *members) sort(id []byte, first int) {
	all := m.all[first:]
	m.all = m.all[:first]
	byName := func(a, b member) int { return bytes.Compare(id[a.start:a.value], id[b.start:b.value]) }
	if m.foldsCase {
		byName = func(a, b member) int { return compareFolded(id[a.start+textAt:a.value], id[b.start+textAt:b.value]) }
	}
	if slices.IsSortedFunc(all, byName) {
		return
	}
	start := all[0].start
	slices.SortFunc(all, func(a, b member) int {
		if order := byName(a, b); order != 0 {
			return order
		}
		return a.start - b.start
	})
	m.spare = m.spare[:0]
	for _, one := range all {
		m.spare = append(m.spare, id[one.start:one.end]...)
	}
	copy(id[start:], m.spare)
}
