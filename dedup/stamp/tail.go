package stamp

import (
	"cmp"
	"slices"
)

// A compacted topic keeps only the last value of each key. A record that is equal to an open copy
// may be a new message, meant to replace what somebody else has written since. Not even an equal
// timestamp rules that out. So there a copy pays only while no other value of its key lies behind it.

// Policy is what a topic does with older values of a key.
type Policy uint8

const (
	Unasked  Policy = iota
	Keeps           // it is not compacted
	Compacts        // also if it deletes old records as well
	Untold          // the broker does not say
)

// Tail is what is known of the end of a partition's log. It serves one batch: it is filled after
// the batch has come, as the verdicts Ask and Read say.
type Tail struct {
	policy Policy
	// end is where the log ended after the batch had come. What lies behind that was written at the
	// same time as the batch, so either order is right.
	end    int64
	from   int64              // the log was read from here on
	hidden int64              // a record before this offset may be a value of any key
	values map[uint64][]value // by Record.Key, in the log's order; only the batch's keys
	room   int                // for more values
	read   bool
	blind  bool // the log may not be read

	filling []*Copy // those of the batch's Fill verdicts that Filled has not reported yet
}

// value is a record in the log.
type value struct {
	offset int64
	sum    uint64
}

// maxValues limits the memory of a Tail.
const maxValues = 1 << 19

// Asked records the answer to an Ask verdict. end is the offset of the log's next record. It does
// not matter if the policy is Keeps.
func (l *Tail) Asked(policy Policy, end int64) { *l = Tail{policy: policy, end: end} }

// Policy returns what Asked has recorded.
func (l *Tail) Policy() Policy { return l.policy }

// End returns the offset up to which the log has to be read.
func (l *Tail) End() int64 { return l.end }

// Begin records that the log is read for a batch, from the offset of a Read verdict on. Each record
// up to End must then be passed to Add or covered by Hide.
func (l *Tail) Begin(batch []Record, from int64) {
	l.read, l.from, l.hidden, l.room = true, from, 0, maxValues
	l.values = make(map[uint64][]value)
	for _, r := range batch {
		l.values[r.Key] = nil
	}
	delete(l.values, 0)
}

// Add records the log's next record. Where its offset is not known, a later one in its batch will do.
func (l *Tail) Add(offset int64, r Record) {
	switch all, wanted := l.values[r.Key]; {
	case !wanted || offset >= l.end:
	case l.room == 0:
		l.Hide(offset + 1)
	default:
		l.values[r.Key] = append(all, value{offset, r.Sum})
		l.room--
	}
}

// Hide records that the record before this offset was not read.
func (l *Tail) Hide(before int64) { l.hidden = max(l.hidden, min(before, l.end)) }

// Forbid records that the log may not be read. start is the offset of its first record.
func (l *Tail) Forbid(start int64) { l.read, l.blind, l.from, l.hidden = true, true, 0, start }

// Blind reports whether the log may not be read.
func (l *Tail) Blind() bool { return l.blind }

// matters reports whether copies have to be checked against the log. Where the broker neither tells
// the policy nor shows the log, the receipt alone counts.
func (l *Tail) matters() bool {
	return l != nil && (l.policy == Compacts || l.policy == Untold && !l.blind)
}

// hasRecordKey reports whether one of the claimed records has a key.
func hasRecordKey(claims []Claim) bool {
	return slices.ContainsFunc(claims, func(c Claim) bool { return c.Copy != nil && c.record().Key != 0 })
}

// nextStep returns the verdict that brings what is still needed to judge claims on stored copies. ok is
// false if nothing is needed.
func (l *Tail) nextStep(claims []Claim) (v Verdict, ok bool) {
	from, unplaced := l.end, (*Copy)(nil)
	for _, c := range claims {
		switch {
		case c.Copy == nil || c.record().Key == 0:
		case c.Offset() < 0:
			unplaced = c.Copy
		default:
			from = min(from, c.Offset())
		}
	}
	switch {
	case l.blind || from == l.end && unplaced == nil:
		return v, false
	case !l.read || from < l.from:
		return Verdict{Kind: Read, From: from}, true
	}
	return Verdict{Kind: Search, Copy: unplaced}, unplaced != nil
}

// replaced returns the claims that must not pay: another value of their key lies behind them, or
// may, or the key has left the log. The records that the batch claims don't count as other values,
// since they come in the log's order.
func (l *Tail) replaced(p *place, claims []Claim) (old []Claim) {
	values, hidden := l.values, l.hidden
	if l.blind {
		values, hidden = p.lastValues(l.end)
		hidden = max(hidden, l.hidden)
	}
	own, byKey := make(map[value]bool), make(map[uint64][]Claim)
	for _, c := range claims {
		if c.Copy != nil && c.record().Key != 0 {
			own[value{c.Offset(), c.record().Sum}] = true
			byKey[c.record().Key] = append(byKey[c.record().Key], c)
		}
	}
	for key, claims := range byKey {
		all := values[key]
		last, other := lastTwo(all, own)
		for _, c := range claims {
			later := last
			if last.sum == c.record().Sum {
				later = other
			}
			at := c.Offset()
			if at < l.end && (at < hidden || at < later.offset || len(all) == 0 || all[len(all)-1].offset < at) {
				old = append(old, c)
			}
		}
	}
	return old
}

// lastTwo returns the last of a key's values, and the last that differs from it. It skips those in
// own. The offset is −1 if there is none.
func lastTwo(all []value, own map[value]bool) (last, other value) {
	last.offset, other.offset = -1, -1
	for _, v := range all {
		if own[v] {
			continue
		}
		if v.sum != last.sum {
			other = last
		}
		last = v
	}
	return last, other
}

// lastValues returns what the place's own copies tell of a log: its records from an offset on, up
// to end.
func (p *place) lastValues(end int64) (values map[uint64][]value, from int64) {
	values = make(map[uint64][]value)
	known := make(map[int64]bool)
	for key, claims := range p.byKey {
		for _, c := range claims {
			if at := c.Offset(); at >= 0 && at < end && (c.Copy.rank == nil || c.Copy.rank[c.At] != absent) {
				values[key], known[at] = append(values[key], value{at, c.record().Sum}), true
			}
		}
		slices.SortFunc(values[key], func(a, b value) int { return cmp.Compare(a.offset, b.offset) })
	}
	for from = end; known[from-1]; {
		from--
	}
	return values, from
}
