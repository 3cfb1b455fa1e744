package grouping

import "slices"

// fewParts is the size up to which it is quicker to have parts in flight one by one than to halve their group,
// since each half takes a round trip of its own.
const fewParts = 32

// Refusal says that some records of a joined batch without a producer id are invalid.
type Refusal struct {
	// Records has the indexes of the records that the broker blames. It names all of them, or none.
	Records []int32
	// Serial is set if parts that go alone take a round trip each.
	Serial bool
}

// Apply records what becomes of the parts. It returns those that the broker blames: they get the error, as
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
		Answer.Apply(all, blamed)
	case len(parts) <= fewParts && !r.Serial:
		for _, i := range parts {
			all[i].Most = 0
		}
	default:
		Smaller.Apply(all, parts)
	}
	return blamed
}

// IDs says which records of a batch without a producer id have an id. Tombstones don't count.
type IDs uint8

const (
	AllIDs  IDs = iota // this is assumed until the batch has been read
	NoIDs              // a receipt protects it, also if it is joined with its like
	SomeIDs            // nothing protects those without an id, so it goes alone: an error then doubles only these
)

// Sort records which ids the parts of a joined batch have. From then on, only parts of one sort are joined.
func Sort(all []Batch, parts []int, ids []IDs) {
	for n, i := range parts {
		all[i].Kind.IDs = ids[n]
		if ids[n] == SomeIDs {
			all[i].Most = 0
		}
	}
}
