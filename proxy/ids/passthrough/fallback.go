package passthrough

import (
	"context"
	"time"

	"github.com/oncegate/oncegate/dedup/ids"
	"github.com/oncegate/oncegate/dedup/resolver"
	"github.com/oncegate/oncegate/internal/backoff"
	"github.com/oncegate/oncegate/internal/report/notice"
	"github.com/oncegate/oncegate/proxy/ids/idtable"
	"github.com/oncegate/oncegate/proxy/report/notices"
)

// This file handles a slot whose content Oncegate can't find out, since another broker leads its partition, or since the user
// may not read the topic. Oncegate then tries two things, in this order:
//
//  1. It closes the slot. That works if nobody writes into the slot, which is then empty.
//  2. It waits a little, since the batch that has claimed the slot may be about to get its response.
//
// If both fail, it abandons the slot: the records are stored again, and counted. A duplicate is better than a loss.
//
// But a delayed first attempt could then fill the slot after newer values. So Oncegate first fences the slot: it writes
// one record there. If the slot was empty, that record is stored twice.

// Fallback handles the slots of one batch that can't be reached or read.
type Fallback struct {
	// NeedsLookup is set if the turn has waited. Another batch may have stored or freed the ids, so they are looked up again.
	NeedsLookup bool

	pauses  backoff.Pauses
	began   time.Time // when the batch first waited
	toFence ids.Slot  // the slot that the next turn fences
}

// claimTimeout is how long Oncegate waits for the response to the batch that has made a claim. It counts from the
// claim.
const claimTimeout = time.Second

// CloseWaitOrAbandon lets a batch go on although nobody can tell what its verdict's slot holds. It takes the first way that is open: it closes
// the slot, waits a moment, lets the next turn fence the slot, or abandons it. The batch must not have written into the slot.
// Afterwards it needs a new verdict.
func (f *Fallback) CloseWaitOrAbandon(ctx context.Context, l *Login, batch *idtable.Batch, why resolver.Why) error {
	closed, err := l.table.CloseIfEmpty(ctx, batch)
	if closed || err != nil {
		return err
	}
	f.NeedsLookup = f.wait(ctx, time.UnixMilli(batch.Verdict.Claim.At))
	slot := batch.Verdict.Claim.Slot
	// A fence is a write, so the slot must be in the batch's own partition, with only the right to read missing.
	canFence := why == resolver.Unreadable && slot.Partition == batch.Producer.Partition
	switch {
	case f.NeedsLookup, ctx.Err() != nil: // it has waited, so the next turn looks again; or the job has ended
	case canFence && l.table.MayBeFilledLate(batch, batch.Raw): // a delayed write could replace a newer value of a record key
		f.toFence = slot
	default:
		f.Abandon(l, batch, why)
	}
	return ctx.Err()
}

// MustFence reports whether CloseWaitOrAbandon has left the verdict's slot for this turn to fence: to write just one record there, and then
// abandon it. That keeps a delayed first attempt from landing after newer values. No fence is needed if a broker's success would
// now prove that the verdict's records are stored (Verdict.Sure). They are then written as usual.
func (f *Fallback) MustFence(batch *idtable.Batch) bool {
	return !batch.Verdict.Sure && batch.Verdict.Claim.Slot == f.toFence
}

// wait pauses, so that the batch that has claimed a slot can get its response. It reports whether it has paused; if not, the slot
// is fenced or abandoned. The first call always pauses, since the claim's time may come from another machine's clock. Later calls
// pause only until claimTimeout after the claim, and not at all if the job's deadline is near.
func (f *Fallback) wait(ctx context.Context, claimed time.Time) bool {
	if f.began.IsZero() {
		f.began = time.Now()
		return f.pauses.Wait(ctx, time.Time{})
	}
	if claimed.After(f.began) { // a clock that is ahead must not make the wait longer
		claimed = f.began
	}
	until := claimed.Add(claimTimeout)
	if deadline, ok := ctx.Deadline(); ok && deadline.Before(until.Add(claimTimeout)) { // storing takes time, too
		until = f.began // that is in the past, so there is no pause
	}
	return f.pauses.Wait(ctx, until)
}

// Abandon gives up the verdict's slot, so that the next turn stores its records in a new one. They may then be stored twice. So
// it counts them as unchecked, and gives a notice that says why.
func (f *Fallback) Abandon(l *Login, batch *idtable.Batch, why resolver.Why) {
	n := l.table.Abandon(batch)
	if n > 0 {
		l.client.Common.Stats.IDsUnchecked.Add(uint64(n))
		kind := notice.SlotUnknown // Oncegate's own user may not read, or the slot is given up for another reason
		switch {
		case why == resolver.Elsewhere:
			kind = notice.SlotElsewhere
		case why != resolver.NotShown && l.IsPassthrough(): // the client's own user may not read
			kind = notice.SlotUnreadable
		}
		l.client.NoticeOnce(notices.Notice{Kind: kind, Topic: batch.Topic})
	}
}
