package joinplan

import "slices"

// fewParts is the size up to which it is quicker to have parts in flight one by one than to halve their group,
// since each half takes a round trip of its own.
const fewParts = 32

// Refusal says that some records of a joined batch without a producer id are invalid.
type Refusal struct {
	// Records has the indexes of the invalid records. The broker names all of them, or none.
	Records []int32
	// Serial is set if parts that go alone take a round trip each.
	Serial bool
}

// Apply records what happens to the parts. It returns those with an invalid record: they get the error, as
// they would have by themselves. The others are joined again.
func (r Refusal) Apply(all []Batch, parts []int) (blamed []int) {
	first := int32(0)
	for _, i := range parts {
		end := first + all[i].Records
		if slices.ContainsFunc(r.Records, func(n int32) bool { return first <= n && n < end }) {
			blamed = append(blamed, i)
		}
		first = end
	}
	switch {
	case blamed != nil:
		Respond.Apply(all, blamed)
	case len(parts) <= fewParts && !r.Serial:
		for _, i := range parts {
			all[i].MaxParts = 0
		}
	default:
		Split.Apply(all, parts)
	}
	return blamed
}
