package stamp

import (
	"cmp"
	"math"
	"slices"
)

// A compacted topic keeps only the last value of each record key. A record that is equal to an open copy may
// be a new message, meant to replace what another writer has stored since. So on such a topic, a receipt
// answers a retry only if no other value of its record key follows it in the log. The exception is a proven retry
// that is older than those values; see isOlderThan.

// Policy is a topic's cleanup.policy, as far as it is known.
type Policy uint8

const (
	Unasked  Policy = iota // the broker has not been asked yet
	Keeps                  // the topic is not compacted
	Compacts               // the topic is compacted; it may also delete old records
	Untold                 // the broker does not say
)

// Tail holds what is known of the end of a partition's log. It belongs to one batch. The caller fills it after
// the batch has come, when it gets the verdicts Ask and Read.
type Tail struct {
	policy Policy
	// end is the log end offset after the batch had come. Later records were written at the same time as the
	// batch, so either order is right.
	end    int64
	from   int64              // the log was read from here on
	hidden int64              // some records before this offset were not read, and may have any record key
	values map[uint64][]value // by Record.Key, in the log's order; only for the batch's record keys
	room   int                // how many more values may be added
	read   bool
	blind  bool // the user is not allowed to read the log

	filling []*Copy // the copies of the batch's Fill verdicts for which Filled was not called yet
}

// value is a record in the log.
type value struct {
	offset int64
	sum    uint64
	time   int64
}

// maxValues limits the memory of a Tail.
const maxValues = 1 << 19

// Asked records the result of an Ask verdict. end is the log end offset. It is ignored if the policy is Keeps.
func (l *Tail) Asked(policy Policy, end int64) { *l = Tail{policy: policy, end: end} }

// Policy returns what Asked has recorded.
func (l *Tail) Policy() Policy { return l.policy }

// End returns the offset up to which the log has to be read.
func (l *Tail) End() int64 { return l.end }

// Begin records that the caller starts to read the log for a batch. from is the offset in the Read verdict.
// Each record up to End must then be passed to Add, or be covered by Hide.
func (l *Tail) Begin(batch []Record, from int64) {
	l.read, l.from, l.hidden, l.room = true, from, 0, maxValues
	l.values = make(map[uint64][]value)
	for _, r := range batch {
		l.values[r.Key] = nil
	}
	delete(l.values, 0)
}

// Add records the log's next record. If its exact offset is not known, a later offset in the same batch is
// good enough.
func (l *Tail) Add(offset int64, r Record) {
	switch all, wanted := l.values[r.Key]; {
	case !wanted || offset >= l.end:
	case l.room == 0:
		l.Hide(offset + 1)
	default:
		l.values[r.Key] = append(all, value{offset, r.Sum, r.Time})
		l.room--
	}
}

// Hide records that a record just before this offset was not read. So it may have any record key.
func (l *Tail) Hide(before int64) { l.hidden = max(l.hidden, min(before, l.end)) }

// Forbid records that the user is not allowed to read the log. start is the log start offset.
func (l *Tail) Forbid(start int64) { l.read, l.blind, l.from, l.hidden = true, true, 0, start }

// Blind reports whether Forbid was called.
func (l *Tail) Blind() bool { return l.blind }

// matters reports whether copies have to be checked against the log. If the broker shows neither the policy
// nor the log, the receipt alone decides.
func (l *Tail) matters() bool {
	return l != nil && (l.policy == Compacts || l.policy == Untold && !l.blind)
}

// hasRecordKey reports whether one of the claimed records has a record key.
func hasRecordKey(claims []Claim) bool {
	return slices.ContainsFunc(claims, func(c Claim) bool { return c.Copy != nil && c.record().Key != 0 })
}

// nextStep returns a Read or Search verdict if more must be known of the log before the claims can be checked.
// All claimed copies are stored. ok is false if enough is known.
func (l *Tail) nextStep(claims []Claim) (v Verdict, ok bool) {
	from, withoutOffset := l.end, (*Copy)(nil)
	for _, c := range claims {
		switch {
		case c.Copy == nil || c.record().Key == 0:
		case c.Offset() < 0:
			withoutOffset = c.Copy
		default:
			from = min(from, c.Offset())
		}
	}
	switch {
	case l.blind || from == l.end && withoutOffset == nil:
		return v, false
	case !l.read || from < l.from:
		return Verdict{Kind: Read, From: from}, true
	}
	return Verdict{Kind: Search, Copy: withoutOffset}, withoutOffset != nil
}

// replaced returns the claimed receipts that must not answer a retry. That is the case if another value of the
// record key follows in the log or may follow, or if the log no longer has the record key. The records that
// the batch claims don't count as other values, since the batch has them in the log's order.
func (l *Tail) replaced(p *place, batch []Record, claims []Claim) (old []Claim) {
	values, hidden := l.values, l.hidden
	if l.blind {
		values, hidden = p.lastValues(l.end)
		hidden = max(hidden, l.hidden)
	}
	own, byKey := make(map[value]bool), make(map[uint64][]Claim)
	newest := make(map[uint64]int64) // by record key: values with later timestamps don't count
	for i, c := range claims {
		if c.Copy == nil || c.record().Key == 0 {
			continue
		}
		r := c.record()
		own[value{offset: c.Offset(), sum: r.Sum}] = true
		byKey[r.Key] = append(byKey[r.Key], c)
		newest[r.Key] = max(newest[r.Key], r.Time)
		if !c.isProvenBy(batch[i]) {
			newest[r.Key] = math.MaxInt64
		}
	}
	for key, claims := range byKey {
		all := values[key]
		last, other := lastTwo(all, own, newest[key])
		for _, c := range claims {
			later := last
			if last.sum == c.record().Sum {
				later = other
			}
			at := c.Offset()
			mayBeFollowed := at < hidden || at < later.offset
			isRemoved := len(all) == 0 || all[len(all)-1].offset < at
			if at < l.end && (mayBeFollowed || isRemoved) {
				old = append(old, c)
			}
		}
	}
	return old
}

// lastTwo returns the last value of a record key, and the last value that differs from that one. It skips the
// values in own, and those with a timestamp after newest. If there is no such value, its offset is −1.
func lastTwo(all []value, own map[value]bool, newest int64) (last, other value) {
	last.offset, other.offset = -1, -1
	for _, v := range all {
		if own[value{offset: v.offset, sum: v.sum}] || v.time > newest {
			continue
		}
		if v.sum != last.sum {
			other = last
		}
		last = v
	}
	return last, other
}

// lastValues is used if the log can't be read. It returns the values that the place's own copies have stored
// before end. The copies cover all offsets between from and end.
func (p *place) lastValues(end int64) (values map[uint64][]value, from int64) {
	values = make(map[uint64][]value)
	known := make(map[int64]bool)
	for key, claims := range p.byKey {
		for _, c := range claims {
			if at := c.Offset(); at >= 0 && at < end && (c.Copy.rank == nil || c.Copy.rank[c.At] != absent) {
				values[key], known[at] = append(values[key], value{at, c.record().Sum, c.record().Time}), true
			}
		}
		slices.SortFunc(values[key], func(a, b value) int { return cmp.Compare(a.offset, b.offset) })
	}
	for from = end; known[from-1]; {
		from--
	}
	return values, from
}
