package turn

import (
	"slices"

	"github.com/oncegate/oncegate/dedup/ids"
	"github.com/oncegate/oncegate/dedup/turn/ending"
)

// A broker's success proves that a slot has a batch's ids, but not its content: a rival may have been first. Then the
// acknowledged record is the conflict, and its digests must not become the id's entry. So a rule that compares reads such a slot
// back. That also shows the offsets, if the rival had another order. A later rule needs them to find the originals.

// Doubts are the reasons to read an acknowledged slot back. Each says what a rival's batch may have.
type Doubts struct {
	Content bool // other digests
	Kind    bool // equal digests, but another kind of message, which no digest covers
	Order   bool
}

// Doubts returns why the success for the verdict's records may not be believed. mayHaveBeenFull says that the write may have met
// a full slot. If needsRivals is set, the caller must carry out the step AskAboutRivals, and call again.
func (t *Turn) Doubts(mayHaveBeenFull bool) (d Doubts, needsRivals bool) {
	j, v := t.job, t.verdict
	switch {
	case !v.Sure: // its ids get no digests from this batch
		return Doubts{}, false
	case len(v.Write) > len(v.Claim.Records()): // a rival writes only claimed ids, so its batch would be shorter
		return Doubts{}, false
	case !slices.ContainsFunc(j.Records, ids.Record.HasLongSum):
		return Doubts{}, false
	}
	if r := t.facts.Rivalry(); r.IsKnown {
		return Doubts{Content: r.HasOtherContent, Kind: r.HasOtherBatch, Order: r.HasOtherOrder}, false
	}
	// Asking the store takes a round trip. Dead letters need that anyway.
	if !t.ownsSlot && !j.keepsOnlyConflicts() && !mayHaveBeenFull {
		return Doubts{}, false
	}
	if !t.KnowsRivals() {
		return Doubts{}, true
	}
	return Doubts{Content: t.HasRival()}, false
}

// Found is what the log has for a record that was written.
type Found struct {
	ids.Place
	IsFound bool
}

// Difference says how a slot differs from the batch that was written into it. It is zero if they are the same. Each field can be
// about another record, so several may be set.
type Difference struct {
	HasConflict bool // the log has an id with other content, so the batch needs a new verdict
	IsReordered bool // the log has an id at another offset
	IsUnread    bool // a record was not found in the log, and so was not compared
}

// ReadBack compares the verdict's records with what was found for each. The broker has acknowledged them at offset, or at −1.
// mayHoldRival says that a rival with other content may have been first. logged is a copy of the records, with the log's digests
// in place of the client's.
func (t *Turn) ReadBack(found []Found, offset int64, mayHoldRival bool) (logged []ids.Record, diff Difference) {
	unreadIsConflict := mayHoldRival && t.job.KeepsConflicts && !t.job.Rejects
	logged = t.verdict.Written(t.job.Records)
	for rank, o := range found {
		r := &logged[rank]
		switch {
		case !r.HasLongSum():
		case !o.IsFound && unreadIsConflict:
			diff.HasConflict = true
			r.Sum, r.LongSum = 0, ids.LongSum{} // without digests, the next verdict takes it for a conflict
		default:
			diff.HasConflict = diff.HasConflict || r.Differs(o.Place)
			diff.IsReordered = diff.IsReordered || o.Offset != ids.OffsetAt(offset, rank)
			diff.IsUnread = diff.IsUnread || !o.IsFound
			r.Sum, r.LongSum = o.Sum, o.LongSum
		}
	}
	t.isReadBack = !diff.IsUnread
	return logged, diff
}

// Recognise is called with the records that the log has in the slot, if no answer has shown them. It reports whether they are the
// job's last records, of which some have no id. Nobody else writes those, and a further turn would write them again. They then
// count as acknowledged.
func (t *Turn) Recognise(logged []ids.Record) bool {
	if t.verdict.Refusal != nil || !t.IsLast() {
		return false
	}
	written := t.verdict.Written(t.job.Records)
	looksEqual := func(a, b ids.Record) bool { return a.Fingerprint == b.Fingerprint }
	if !slices.ContainsFunc(written, hasNoID) || !slices.EqualFunc(written, logged, looksEqual) {
		return false
	}
	t.outcome = ending.Stored
	return true
}
