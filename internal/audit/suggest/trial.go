package suggest

import (
	"math"
	"slices"

	"github.com/oncegate/oncegate/internal/audit"
	"github.com/oncegate/oncegate/internal/ids/fields"
)

// trial is what an identity does with the sample.
type trial struct {
	id, second  *field   // second is nil unless it is a pair
	signs       []*field // further parts, which count how often a message was sent again on purpose
	withContent bool     // the identity ends with +content

	covered   int     // records that have the id
	withValue int     // those of them that are not tombstones
	distinct  int     // ids
	repeats   int     // records that have an earlier one's id, and differ from it at most in times and traces
	stopped   int     // repeats that a rule leaves out: it does not apply to transactions
	apart     []int64 // milliseconds from each of these to its original, sorted

	unequal     int                // repeats that differ from their originals, in times and traces
	conflicts   int                // records that have an earlier one's id, and differ from it in more
	example     Example            // the first conflict
	differences fields.Differences // of repeats and conflicts
	harmless    fields.Differences // of repeats
	renewed     []*field           // what retries have changed, so that a repeat may change it, too
}

// sampleID is an id within a sample.
type sampleID struct {
	id, second  fields.Cell
	scope, more uint64
}

func (t *trial) idOf(r row) (k sampleID, ok bool) {
	k.id, ok = r.Get(t.id.Column)
	if t.second == nil && len(t.signs) == 0 && !t.withContent && t.id.IsUnset(k.id) {
		return k, false
	}
	if ok && t.second != nil {
		k.second, ok = r.Get(t.second.Column)
	}
	k.scope = r.Scope
	for _, sign := range t.signs {
		cell, has := r.Get(sign.Column)
		k.more = (k.more + uint64(cell)) * 0x9e3779b97f4a7c15
		ok = ok && has
	}
	if t.withContent {
		k.more += r.Content
	}
	return k, ok
}

// try fills in the trial's results. The trial of a pair ends at the first conflict.
func (j *judge) try(t *trial) *trial {
	type originals struct{ first, stored *row } // stored is the first that a rule remembers
	seen := make(map[sampleID]originals)
	t.differences, t.harmless = make(fields.Differences), make(fields.Differences)
	for i := range j.byTime {
		r := &j.byTime[i]
		k, ok := t.idOf(*r)
		if !ok {
			continue
		}
		t.covered++
		t.withValue += number(!r.Tombstone)
		o, known := seen[k]
		if !known {
			o.first = r
		} else {
			degree := j.Compare(o.first.Row, r.Row, t.differences)
			if degree == fields.InMore {
				t.addConflict(o.first, r)
			} else {
				j.Compare(o.first.Row, r.Row, t.harmless)
				t.addRepeat(o.stored, r, degree)
			}
		}
		if t.conflicts > 0 && t.second != nil {
			return t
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

func (t *trial) addConflict(first, r *row) {
	t.conflicts++
	if t.conflicts > 1 {
		return
	}
	t.example.Places = [2]audit.Place{first.place, r.place}
	if parts := t.differences.Parts(fields.InMore); len(parts) > 0 {
		t.example.DifferIn = parts[0]
	}
}

// addRepeat counts a repeat. stored is nil if all earlier copies are in transactions.
func (t *trial) addRepeat(stored, r *row, degree fields.Degree) {
	t.repeats++
	t.unequal += number(degree != fields.Equal)
	if stored == nil || r.transactional {
		return
	}
	t.stopped++
	if stored.time >= 0 {
		t.apart = append(t.apart, r.time-stored.time)
	}
}

// newDeliveries counts the records that have another one's id, but other delivery headers.
func (j *judge) newDeliveries(t *trial) int {
	ids, deliveries := make(map[sampleID]bool), make(map[sampleID]bool)
	for _, r := range j.byTime {
		if k, ok := t.idOf(r); ok && !r.Tombstone {
			deliveries[k] = true
			k.scope = 0
			ids[k] = true
		}
	}
	return len(deliveries) - len(ids)
}

// A result counts as real if chance would produce it only once in e^beyondChance samples, which is
// 160,000. That leaves room for the hundreds of pairs that are tried.
const beyondChance = 12

// pairEvidence returns −ln of the probability that a pair would be unique if its parts were
// independent.
func (j *judge) pairEvidence(t *trial) float64 {
	seen := make(map[sampleID]bool)
	firsts := make(map[sampleID]int)
	seconds := make(map[sampleID]int)
	for _, r := range j.byTime {
		if k, ok := t.idOf(r); ok && !seen[k] {
			seen[k] = true
			firsts[sampleID{id: k.id, scope: k.scope}]++
			seconds[sampleID{second: k.second}]++
		}
	}
	pairs := func(n int) float64 { return float64(n) * float64(n-1) / 2 }
	equal := func(counts map[sampleID]int) (sum float64) {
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

// vast is where random numbers and Snowflake ids begin.
const vast = 1e15

// mayBeUniqueByChance reports whether a field's numbers may be unique only because they are far apart.
func (f *field) mayBeUniqueByChance() bool {
	n, span := float64(f.distinct), f.Max-f.Min+1
	return f.Numbers*10 >= f.Rows*9 && !f.Counts() && f.Max < vast && n*(n-1)/2/span < beyondChance
}
