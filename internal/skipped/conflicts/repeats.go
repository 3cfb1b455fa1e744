package conflicts

import (
	"context"
	"reflect"
	"slices"
	"time"

	"github.com/oncegate/oncegate/internal/ids/fields"
)

// Repeats counts the sampled repeats of one topic, since its rule has had its current compare=.
type Repeats struct {
	Compare  string
	Compared int
	Unread   int // their originals could not be read
	// Of those that were compared, these differ from their originals in more than times, traces and random ids.
	Marked      int
	Marks       []string // the parts, sorted
	First, Last time.Time
}

// with returns the counts with the repeats of a sample added.
func (r Repeats) with(ctx context.Context, e *examination) Repeats {
	if r.Compare != e.Comparison.Compare {
		r = Repeats{Compare: e.Comparison.Compare}
	}
	r.Marks = slices.Clone(r.Marks) // the page may be reading them
	for _, p := range e.pairs {
		marks, isCompared := e.marksOf(ctx, p)
		if !isCompared {
			r.Unread++
			continue
		}
		r.Compared++
		if len(marks) > 0 {
			r.addMarked(marks)
		}
	}
	return r
}

func (r *Repeats) addMarked(marks []string) {
	r.Marked++
	r.Last = time.Now()
	if r.First.IsZero() {
		r.First = r.Last
	}
	for _, mark := range marks {
		mark = fields.Short(mark)
		if at, isKnown := slices.BinarySearch(r.Marks, mark); !isKnown && len(r.Marks) < maxParts {
			r.Marks = slices.Insert(r.Marks, at, mark)
		}
	}
}

func (e *examination) marksOf(ctx context.Context, p *pair) (marks []string, isCompared bool) {
	if p.original == nil {
		return nil, false
	}
	retimed := *p.skipped
	retimed.Timestamp = p.original.Timestamp
	if reflect.DeepEqual(p.original, &retimed) { // most are, and an outline takes time
		return nil, true
	}
	original, err := fields.OutlineOf(ctx, &e.reader, p.original)
	if err != nil {
		return nil, false
	}
	repeat, err := fields.OutlineOf(ctx, &e.reader, p.skipped)
	return e.census.Marks(original, repeat), err == nil
}
