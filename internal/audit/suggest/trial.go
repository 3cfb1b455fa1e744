package suggest

import (
	"math"
	"slices"

	"github.com/oncegate/oncegate/internal/audit"
)

// trial is what an identity does with the sample.
type trial struct {
	id, second  *field // second is nil unless it is a pair
	withContent bool   // the identity ends with +content

	covered  int     // records that have the id
	valued   int     // those of them that are no tombstones
	distinct int     // ids
	repeats  int     // records that are the same message as an earlier one
	stopped  int     // repeats that a rule leaves out: it does not apply to transactions
	apart    []int64 // milliseconds from each of these to its original, sorted

	excused   map[*field]excuse // the fields in which repeats differ
	conflicts int               // records that have an earlier one's id, and are another message
	example   Example           // the first of them
}

// key is an id.
type key struct {
	id, second cell
	more       uint64
}

func (t *trial) keyOf(r *row) (k key, ok bool) {
	k.id, ok = r.get(t.id.column)
	if ok && t.second != nil {
		k.second, ok = r.get(t.second.column)
	}
	if k.more = r.scope; t.withContent {
		k.more += r.content
	}
	return k, ok
}

// try fills in the trial's results. That of a pair ends at the first conflict.
func (j *judge) try(t *trial) *trial {
	type originals struct{ first, stored *row } // stored is the first that a rule remembers
	seen := make(map[key]originals)
	t.excused = make(map[*field]excuse)
	for _, r := range j.byTime {
		k, ok := t.keyOf(r)
		if !ok {
			continue
		}
		if t.covered++; !r.tombstone {
			t.valued++
		}
		o, known := seen[k]
		if !known {
			o.first = r
		} else if differs, same := j.compare(t, o.first, r); !same {
			if t.conflicts++; t.conflicts == 1 {
				t.example = Example{Places: [2]audit.Place{o.first.place, r.place}, DifferIn: differs}
			}
			if t.second != nil {
				return t
			}
		} else if t.repeats++; o.stored != nil && !r.transactional {
			if t.stopped++; o.stored.time >= 0 {
				t.apart = append(t.apart, r.time-o.stored.time)
			}
		}
		if o.stored == nil && !r.transactional {
			o.stored = r
		}
		seen[k] = o
	}
	t.distinct = len(seen)
	slices.Sort(t.apart)
	return t
}

// compare reports whether two records with one id are the same message. If not, it names a part in
// which they differ, if there is one that many records have.
func (j *judge) compare(t *trial, a, b *row) (differs string, same bool) {
	var room [8]*field
	excused, inContent := room[:0], false
	for x, y := a.cells, b.cells; len(x) > 0 || len(y) > 0; {
		var c cell
		switch {
		case len(x) > 0 && len(y) > 0 && x[0] == y[0]:
			x, y = x[1:], y[1:]
			continue
		case len(y) == 0 || len(x) > 0 && x[0] < y[0]:
			c, x = x[0], x[1:]
		default:
			c, y = y[0], y[1:]
		}
		f := &j.fields[c.column()]
		if f.excuse(t.id) == noExcuse {
			if f.distinct == 0 { // the name of a rare field may be content
				return "", false
			}
			return f.part, false
		}
		excused, inContent = append(excused, f), inContent || !f.isHeader()
	}
	if a.rest != b.rest || a.content != b.content && !inContent {
		return "", false
	}
	for _, f := range excused {
		t.excused[f] = f.excuse(t.id)
	}
	return "", true
}

// differing returns the parts in which repeats differ, with this excuse or a worse one.
func (t *trial) differing(least excuse) (parts []string) {
	for f, e := range t.excused {
		if e >= least && !f.isContainer() && f.distinct > 0 {
			parts = append(parts, f.part)
		}
	}
	slices.Sort(parts)
	return parts
}

// worst returns the worst excuse that a repeat has needed.
func (t *trial) worst() (worst excuse) {
	for _, e := range t.excused {
		worst = max(worst, e)
	}
	return worst
}

// Something is no chance if chance would bring it about once in e^beyondChance samples, which is
// 160,000. That leaves room for the hundreds of pairs that are tried.
const beyondChance = 12

// pairEvidence returns −ln of the chance that a pair would be unique if its parts had nothing to do
// with each other.
func (j *judge) pairEvidence(t *trial) float64 {
	seen, firsts, seconds := make(map[key]bool), make(map[key]int), make(map[key]int)
	for _, r := range j.byTime {
		if k, ok := t.keyOf(r); ok && !seen[k] {
			seen[k] = true
			firsts[key{id: k.id, more: k.more}]++
			seconds[key{second: k.second}]++
		}
	}
	pairs := func(n int) float64 { return float64(n) * float64(n-1) / 2 }
	equal := func(counts map[key]int) (sum float64) {
		for _, n := range counts {
			sum += pairs(n)
		}
		return sum
	}
	if equal(firsts) == 0 {
		return 0
	}
	return -equal(firsts) * math.Log1p(-equal(seconds)/pairs(len(seen)))
}

// numbersByChance reports whether a field's numbers may be unique only because they are far apart.
func (f *field) numbersByChance() bool {
	const vast = 1e15 // random numbers or Snowflake ids
	n, span := float64(f.distinct), f.most-f.least+1
	return f.numbers*10 >= f.rows*9 && !f.counts() && f.most < vast && n*(n-1)/2/span < beyondChance
}
