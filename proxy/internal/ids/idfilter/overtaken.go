package idfilter

import (
	"slices"

	"github.com/oncegate/oncegate/dedup/keys"
	"github.com/oncegate/oncegate/internal/ids/originals"
	"github.com/oncegate/oncegate/internal/report/notice"
	"github.com/oncegate/oncegate/proxy/internal/produce/step"
	"github.com/oncegate/oncegate/proxy/internal/report/notices"
)

// A success proves that a slot has a batch's ids, but not its content: a rival may have been first (rivals.go). Then the
// acknowledged record is the conflict, and its digests must not become the entry. So a rule that compares exactly
// reads such a slot back. That also shows the offsets, if the rival had another order. A later rule needs them to find the originals.

// noteAcknowledged records a broker's success for the verdict's records. If the slot has other content, the batch needs a new
// verdict.
func (j *job) noteAcknowledged(offset int64) error {
	mayDiffer, mayBeReordered := j.doubtsAboutSlot()
	if !mayDiffer && !mayBeReordered {
		j.noteStored(offset)
		return nil
	}
	slot, logged := j.kb.Verdict.Claim.Slot, j.kb.Written()
	all := make([]originals.Original, len(logged))
	for rank, r := range logged {
		all[rank] = originals.Original{Mark: r.Mark, Place: r.At(slot.Partition, endOf(offset, rank))}
	}
	if err := j.findOriginals(all); err != nil {
		return err
	}
	var hasConflict, isReordered, isUnread bool
	mayHoldRival := mayDiffer && j.mayHaveBeenFull()
	keepsConflicts := j.kb.Rule.KeepsConflicts && !j.kb.Identity.Exact
	for rank, o := range all {
		r := &logged[rank]
		switch {
		case !hasLongSum(*r):
		case !o.IsFound && mayHoldRival && keepsConflicts: // without digests, the next verdict takes it for a conflict
			hasConflict, r.Sum, r.LongSum = true, 0, keys.LongSum{}
		default:
			hasConflict = hasConflict || r.Differs(o.Place)
			isReordered = isReordered || o.Offset != endOf(offset, rank)
			isUnread = isUnread || !o.IsFound
			r.Sum, r.LongSum = o.Sum, o.LongSum
		}
	}
	if isUnread && mayHoldRival {
		j.client.Notice(notices.Notice{Kind: notice.RepeatUncompared, Topic: j.kb.Topic})
	}
	// This ends the claim, so the unknown offset below is only for the client, whose records don't lie in a row.
	if ordered := originals.InLogOrder(logged, all, offset); ordered != nil && (isReordered || mayBeReordered) {
		j.cfg.Keys.NoteSlotOrder(j.kb, ordered, offset)
	}
	if isReordered {
		offset = step.UnknownOffset
	}
	if !hasConflict {
		j.deadLetters.isReadBack = !isUnread
		j.hasRivalsOrder = j.hasRivalsOrder && isUnread // another rule will need the offsets
		j.noteStored(offset)
		return nil
	}
	j.foundFull = true
	j.w.PassSlot(slot.Partition, stampOf(slot), int32(len(logged)))
	j.cfg.Keys.NoteSlotRecords(j.kb, logged, offset)
	return nil
}

func hasLongSum(r keys.Record) bool { return r.LongSum != keys.LongSum{} }

// doubtsAboutSlot returns the reasons to read an acknowledged slot back. Only a table in memory knows the order of a rival.
func (j *job) doubtsAboutSlot() (mayDiffer, mayBeReordered bool) {
	kb, v := j.kb, &j.kb.Verdict
	switch {
	case !v.Sure: // its ids get no digests from this batch
		return false, false
	case len(v.Write) > len(v.Claim.Records()): // a rival writes only claimed ids, so its batch would be shorter
		return false, false
	case !slices.ContainsFunc(kb.Records, hasLongSum):
		return false, false
	case !j.store.IsShared():
		// A rival in an earlier process may have filled the slot of a client's producer id; see mayHoldStranger.
		hasStranger := kb.Rule.KeepsOnlyConflicts() && !kb.Identity.Exact && v.Claim.Borrowed() && j.foundFull
		return hasStranger || !j.cfg.Keys.HasOneContent(kb), !j.cfg.Keys.HasOneOrder(kb)
	}
	// Asking the store takes a round trip. Dead letters need that anyway.
	return (j.deadLetters.ownsSlot || kb.Rule.KeepsOnlyConflicts() || j.mayHaveBeenFull()) && j.rivals()(kb.Records[v.Write[0]].Key), false
}

// mayHaveBeenFull reports whether the last write may have met a full slot. Kafka shows that by a log append time, which some
// topics always have.
func (j *job) mayHaveBeenFull() bool { return j.foundFull || j.last.Response.LogAppendTime >= 0 }
