package restore

import (
	"slices"

	"github.com/oncegate/oncegate/internal/audit"
)

// near is the longest gap within a stretch, in offsets. Reading through it costs less than another request.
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

// stretchesOf returns the stretches with some places, which should be sorted.
func stretchesOf(places []audit.Place) (all stretches) {
	for _, at := range places {
		all.addPlace(at)
	}
	return all
}

// of returns these parts of a topic, in their order. The topic must have one range for each partition.
func (all stretches) of(t *audit.Topic) *audit.Topic {
	var joined stretches
	for _, s := range slices.SortedFunc(slices.Values(all), func(a, b Span) int { return a.Place.Compare(b.Place) }) {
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

// hasPlace searches a sorted list.
func hasPlace(sorted []audit.Place, at audit.Place) bool {
	_, isFound := slices.BinarySearchFunc(sorted, at, audit.Place.Compare)
	return isFound
}
