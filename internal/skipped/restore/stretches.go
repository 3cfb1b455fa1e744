package restore

import (
	"cmp"
	"slices"

	"github.com/oncegate/oncegate/internal/audit"
)

// near is how many offsets are read for nothing, rather than with a request of their own for what follows.
const near = 200

// stretches are the parts of a topic that are worth reading.
type stretches []Span

func (all *stretches) add(s Span) {
	if n := len(*all); n > 0 {
		last := &(*all)[n-1]
		if s.Partition == last.Partition && s.Offset >= last.Offset && s.Offset <= last.Last+near {
			last.Last = max(last.Last, s.Last)
			return
		}
	}
	*all = append(*all, s)
}

func (all *stretches) addPlace(at audit.Place) { all.add(Span{at, at.Offset}) }

// of returns these parts of a topic, in their order. The topic must have one range for each partition.
func (all stretches) of(t *audit.Topic) *audit.Topic {
	var joined stretches
	for _, s := range slices.SortedFunc(slices.Values(all), func(a, b Span) int { return comparePlaces(a.Place, b.Place) }) {
		joined.add(s)
	}
	var ranges []audit.Range
	for _, s := range joined {
		if s.Partition < 0 || int(s.Partition) >= len(t.Ranges) {
			continue
		}
		r := t.Ranges[s.Partition]
		if r.Start, r.End = max(r.Start, s.Offset), min(r.End, s.Last+1); r.Start < r.End {
			ranges = append(ranges, r)
		}
	}
	return t.Part(ranges)
}

func comparePlaces(a, b audit.Place) int {
	return cmp.Or(cmp.Compare(a.Partition, b.Partition), cmp.Compare(a.Offset, b.Offset))
}

// hasPlace searches a sorted list.
func hasPlace(sorted []audit.Place, at audit.Place) bool {
	_, isFound := slices.BinarySearchFunc(sorted, at, comparePlaces)
	return isFound
}
