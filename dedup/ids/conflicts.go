package ids

import (
	"slices"

	"github.com/oncegate/oncegate/dedup/compared"
)

// A record conflicts if its id is known with other content. Usually it is skipped like any repeat. But a
// record whose rule refuses conflicts (an "exact" record) must never be acknowledged for other content. Its whole batch
// is refused, before anything is claimed or written for it.
//
// That also holds if the id is only pending. Otherwise the record could fill the slot first. The
// broker would then acknowledge the other batch, too, since it does not compare contents.

// LongSum holds 48 more bits of the digest of a record's content; Record.Sum holds the other 16. The zero
// LongSum means that these bits are not known. If Sum is 0, LongSum is a digest of some parts; see compared.go.
type LongSum [6]byte

// Exact returns the Sum and the LongSum for a digest of a record's content. Neither is zero.
func Exact(digest uint64) (sum uint16, longSum LongSum) {
	for i := range longSum {
		longSum[i] = byte(max(digest, 1<<16) >> (56 - 8*i))
	}
	return max(1, uint16(digest)), longSum
}

// IsExact reports whether the record must be refused if it conflicts.
func (r *Record) IsExact() bool {
	return r.LongSum != LongSum{} && (r.Sum != 0 || r.LongSum.head()&exactBit != 0)
}

// HasLongSum reports whether the record's rule must not miss a difference.
func (r Record) HasLongSum() bool { return r.LongSum != LongSum{} }

// IsUncompared reports whether the record's rule must not miss a difference, and its original has no digest of the same parts.
func (r *Record) IsUncompared(original Place) bool {
	return r.HasLongSum() && compared.CoverageOf(r.Sum, r.LongSum) != compared.CoverageOf(original.Sum, original.LongSum)
}

// At returns the place of the record at an offset of a partition.
func (r *Record) At(partition int32, offset int64) Place {
	return Place{Partition: partition, Offset: offset, Sum: r.Sum, LongSum: r.LongSum}
}

// Differs reports whether the record's content is certainly different from that of the stored record.
func (r *Record) Differs(from Place) bool {
	if !r.isComparable(from) {
		return false
	}
	if r.Sum == 0 {
		return [4]byte(r.LongSum[2:]) != [4]byte(from.LongSum[2:])
	}
	bothExact := r.IsExact() && from.LongSum != LongSum{}
	return r.Sum != from.Sum || bothExact && r.LongSum != from.LongSum
}

// Equals reports whether the record's content is the same as that of the stored record, as far as its rule compares any.
func (r *Record) Equals(with Place) bool {
	hasDigest := r.Sum != 0 || r.LongSum != LongSum{}
	return !hasDigest || r.isComparable(with) && !r.Differs(with)
}

// IsIncomparable reports whether the stored record has no digest of what the record's rule compares.
func (r *Record) IsIncomparable(with Place) bool { return !r.Equals(with) && !r.Differs(with) }

// Refusal says why a batch must be refused.
type Refusal struct {
	// Records lists the records that conflict, by their index in the batch.
	Records []int
	// Originals has what each of them conflicts with.
	Originals []Original
	// Pending are the claims with which some of them conflict. Their records may never be stored. If the
	// caller can find out what such a slot holds, it should tell the table, and submit the batch again.
	Pending []*Claim
}

// Original is a stored or pending record, or an earlier one of the same batch. Only a stored one can have an offset.
type Original struct {
	Place
	IsInBatch bool
	Index     int // in the batch, if it is there
}

// TakeDigestOf makes a record equal to one from which it differs. The caller knows that the two mean the same.
func (r *Record) TakeDigestOf(original Place) {
	switch {
	case r.Sum == 0: // the first two bytes say what is compared, and whether r is exact
		copy(r.LongSum[2:], original.LongSum[2:])
	case original.LongSum == LongSum{}:
		r.Sum = original.Sum
	default:
		r.Sum, r.LongSum = original.Sum, original.LongSum
	}
}

// Refuses returns why a batch must be refused, or nil if it has no such conflict. It changes nothing.
func (t *Table) Refuses(batch []Record) *Refusal {
	if !hasExact(batch) {
		return nil
	}
	var refusal Refusal
	first := make(map[ID]Original, len(batch)) // the first record with each id
	listed := make(map[*Claim]bool)            // the claims seen so far; true once they are in refusal.Pending
	for i := range batch {
		r := &batch[i]
		if !r.IsExact() {
			continue
		}
		c := t.pending.get(r.ID)
		if _, seen := listed[c]; c != nil && !seen {
			listed[c] = false
			for n := range c.records {
				if claimed := &c.records[n]; compared.CoverageOf(claimed.Sum, claimed.LongSum) != compared.Nothing {
					first[claimed.ID] = Original{Place: claimed.At(0, -1)}
				}
			}
		}
		at, stored := t.original(r)
		original := Original{Place: at}
		if !stored || c != nil || !r.isComparable(at) {
			var isKnown bool
			original, isKnown = first[r.ID]
			if !isKnown {
				first[r.ID] = Original{Place: r.At(0, -1), IsInBatch: true, Index: i}
				continue
			}
		}
		if !r.Differs(original.Place) {
			continue
		}
		refusal.Records = append(refusal.Records, i)
		refusal.Originals = append(refusal.Originals, original)
		if c != nil && !listed[c] {
			listed[c] = true
			refusal.Pending = append(refusal.Pending, c)
		}
	}
	if refusal.Records == nil {
		return nil
	}
	return new(refusal)
}

func hasExact(all []Record) bool {
	for i := range all {
		if all[i].IsExact() {
			return true
		}
	}
	return false
}

// hasOtherRule reports whether the verdict's records and those of its claim were checked for conflicts in different
// ways: only one side is exact, or both are, but about other parts.
func (v *Verdict) hasOtherRule(batch []Record) bool {
	written := slices.IndexFunc(v.Write, func(i int) bool { return batch[i].IsExact() })
	if written < 0 {
		return hasExact(v.Claim.records)
	}
	r := &batch[v.Write[written]]
	return !slices.ContainsFunc(v.Claim.records, func(claimed Record) bool {
		return claimed.IsExact() && r.isComparable(claimed.At(0, -1))
	})
}

// Repeat is a record that is skipped.
type Repeat struct {
	Index     int   // in its batch
	Original  Place // its offset is −1 if the original is in the same batch, or if nobody knows
	Conflicts bool  // the original has other content
}

// Repeats returns the records that the verdict skips.
func (v *Verdict) Repeats() func(yield func(Repeat) bool) {
	return func(yield func(Repeat) bool) {
		for i, at := range v.positions {
			if at.repeat && !yield(Repeat{i, at.Place, at.conflicts}) {
				return
			}
		}
	}
}

// CountRepeats returns how many records Repeats yields, so that a list of them can be made at its full size. A list that grows
// leaves four times its size as garbage, and for a large batch that comes faster than the collector frees it.
func (v *Verdict) CountRepeats() (n int) {
	for range v.Repeats() {
		n++
	}
	return n
}

// SetConflict corrects what the digests have said of a record that the verdict skips.
func (v *Verdict) SetConflict(i int, conflicts bool) {
	switch at := &v.positions[i]; {
	case conflicts && !at.conflicts:
		v.Changed++
	case !conflicts && at.conflicts:
		v.Changed--
	}
	v.positions[i].conflicts = conflicts
}
