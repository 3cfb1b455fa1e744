package defaults

import (
	"errors"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
)

// The books of a side find disorder and wrong last values in what the log holds.
func TestHarmOfARow(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		name   string
		log    []int // versions
		failed int   // the version that has got an error
		spread bool  // each version is in a partition of its own
		want   harm
	}{
		{name: "in order", log: []int{1, 2, 3, 4, 5}},
		{name: "a later value heals the row", log: []int{3, 1, 2, 4, 5}, want: harm{disorder: 2}},
		{name: "an old value is last", log: []int{1, 2, 3, 5, 4}, want: harm{disorder: 1, stale: 1}},
		{name: "a late duplicate", log: []int{1, 2, 3, 4, 5, 2}, want: harm{duplicates: 1, disorder: 1, stale: 1}},
		{name: "the newest has failed", log: []int{1, 2, 3, 4}, failed: 5, want: harm{errors: 1}},
		{name: "it is stored all the same", log: []int{1, 2, 3, 5, 4}, failed: 5, want: harm{errors: 1, disorder: 1}},
		{name: "a failed value lands late", log: []int{1, 3, 4, 5, 2}, failed: 2, want: harm{errors: 1, disorder: 1, stale: 1}},
		{name: "partitions have no order", log: []int{5, 4, 3, 2, 1}, spread: true},
	} {
		s := newSide(nil, "topic", true)
		var values []*message // of the first row
		for range 4 * versions {
			if m := s.next(1, small); strings.HasPrefix(m.name, "row-1-0-1#") {
				values = append(values, m)
			}
		}
		for _, m := range values {
			var err error
			if m.version == c.failed {
				err = errors.New("failed")
			}
			s.answered(m.name, err)
		}
		for _, version := range c.log {
			r := &kgo.Record{Key: []byte("row-1-0-1"), Value: []byte(values[version-1].value())}
			if c.spread {
				r.Partition = int32(version)
			}
			s.stored(r)
		}
		if got, _ := s.count(1, 1); got != c.want {
			t.Errorf("%s: %v, want %v", c.name, got, c.want)
		}
		if got, _ := s.count(2, 2); got != (harm{}) || len(s.waits[1]) != versions {
			t.Errorf("%s: another phase has %v, and the waits are %v", c.name, got, s.waits)
		}
	}
}
