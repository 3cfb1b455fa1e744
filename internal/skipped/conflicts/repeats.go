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
	WithSigns   int
	Signs       []string // the parts, sorted
	First, Last time.Time
}

// with returns the counts with the repeats of a sample added.
func (r Repeats) with(ctx context.Context, e *examination) Repeats {
	if r.Compare != e.Comparison.Compare {
		r = Repeats{Compare: e.Comparison.Compare}
	}
	r.Signs = slices.Clone(r.Signs) // the page may be reading them
	for _, p := range e.pairs {
		signs, isCompared := e.signsOf(ctx, p)
		if !isCompared {
			r.Unread++
			continue
		}
		r.Compared++
		if len(signs) > 0 {
			r.addWithSigns(signs)
		}
	}
	return r
}

func (r *Repeats) addWithSigns(signs []string) {
	r.WithSigns++
	r.Last = time.Now()
	if r.First.IsZero() {
		r.First = r.Last
	}
	for _, sign := range signs {
		sign = fields.Short(sign)
		if at, isKnown := slices.BinarySearch(r.Signs, sign); !isKnown && len(r.Signs) < maxParts {
			r.Signs = slices.Insert(r.Signs, at, sign)
		}
	}
}

func (e *examination) signsOf(ctx context.Context, p *pair) (signs []string, isCompared bool) {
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
	return e.census.Signs(original, repeat), err == nil
}
