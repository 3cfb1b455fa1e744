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

// The resolver can't find out what a slot holds if another broker leads its partition, or if the user may not read
// the topic. Then Oncegate tries two things, in this order:
//
//  1. It closes the slot. That works if nobody writes into the slot, which is then empty.
//  2. It waits a little, since the batch that has claimed the slot may be about to get its response.
//
// If both fail, the records are stored again, and counted. A duplicate is better than a loss.
//
// But a delayed first attempt could then fill the slot after newer values. So Oncegate first fences the slot: it writes
// one record there. If the slot was empty, that record is stored twice.

// Fallback handles the slots of one batch that can't be reached or read.
type Fallback struct {
	// NeedsLookup is set after a turn if the batch's ids have to be looked up again.
	NeedsLookup bool

	pauses  backoff.Pauses
	began   time.Time // when the batch first waited
	toFence ids.Slot
}

// claimTimeout is how long Oncegate waits for the response to the batch that has made a claim. It counts from the
// claim.
const claimTimeout = time.Second

// Run closes the slot of a batch's verdict, waits for it, abandons it, or lets the next turn fence it. The batch must not
// have written into the slot. Afterwards the batch needs a new verdict.
func (f *Fallback) Run(ctx context.Context, l *Login, batch *idtable.Batch, why resolver.Why) error {
	closed, err := l.table.CloseIfEmpty(ctx, batch)
	if closed || err != nil {
		return err
	}
	f.NeedsLookup = f.wait(ctx, time.UnixMilli(batch.Verdict.Claim.At))
	slot := batch.Verdict.Claim.Slot
	canFence := why == resolver.Unreadable && slot.Partition == batch.Producer.Partition
	switch {
	case f.NeedsLookup, ctx.Err() != nil:
	case canFence && l.table.MayGetOldValue(batch, batch.Raw):
		f.toFence = slot
	default:
		f.Abandon(l, batch, why)
	}
	return ctx.Err()
}

// MustFence reports whether the slot of a batch's verdict has to be fenced, and then abandoned.
func (f *Fallback) MustFence(batch *idtable.Batch) bool {
	return !batch.Verdict.Sure && batch.Verdict.Claim.Slot == f.toFence
}

// wait pauses if a claim is recent, and reports whether it did. The first pause does not depend on the claim's time,
// which may come from another machine's clock.
func (f *Fallback) wait(ctx context.Context, claimed time.Time) bool {
	if f.began.IsZero() {
		f.began = time.Now()
		return f.pauses.Wait(ctx, time.Time{})
	}
	if claimed.After(f.began) {
		claimed = f.began
	}
	until := claimed.Add(claimTimeout)
	if deadline, ok := ctx.Deadline(); ok && deadline.Before(until.Add(claimTimeout)) { // storing takes time, too
		until = f.began
	}
	return f.pauses.Wait(ctx, until)
}

// Abandon lets the records of a batch's verdict be stored again, and gives a notice that says why.
func (f *Fallback) Abandon(l *Login, batch *idtable.Batch, why resolver.Why) {
	n := l.table.Abandon(batch)
	if n > 0 {
		l.client.Common.Stats.IDsUnchecked.Add(uint64(n))
		kind := notice.SlotUnknown
		switch {
		case why == resolver.Elsewhere:
			kind = notice.SlotElsewhere
		case why != resolver.NotShown && l.IsPassthrough():
			kind = notice.SlotUnreadable
		}
		l.client.NoticeOnce(notices.Notice{Kind: kind, Topic: batch.Topic})
	}
}
