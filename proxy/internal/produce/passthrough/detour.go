package passthrough

import (
	"context"
	"slices"
	"time"

	"github.com/oncegate/oncegate/dedup/keys"
	"github.com/oncegate/oncegate/internal/backoff"
	"github.com/oncegate/oncegate/internal/resolver"
	"github.com/oncegate/oncegate/proxy/internal/keyed"
	"github.com/oncegate/oncegate/proxy/internal/notices"
	"github.com/oncegate/oncegate/proxy/internal/produce/step"
)

// The resolver can't settle a slot whose partition another broker leads, or whose topic the user may not read.
// Then these are tried in turn:
//
//  1. A slot that nobody writes into is empty, and can be closed.
//  2. The slot's own writer may be about to settle it.
//
// If both fail, the records are stored again, and counted: a duplicate is better than a loss.

var (
	slotElsewhere = notices.Notice{
		What:   "a message is stored again: nobody knows whether its first attempt is stored, and that went to a broker to which this connection of its client has no login",
		Remedy: "let a message always go to the same partition, as a record key does; or give Oncegate a user (UPSTREAM_SASL_MECHANISM)",
	}
	slotUnreadable = notices.Notice{
		What:   "a message is stored again: nobody knows whether its first attempt is stored, and the client's user may not read the topic",
		Remedy: "give the client's user READ on the topic",
	}
)

// Detour takes one batch around the slots that its client's login can't reach.
type Detour struct {
	// Stale is set after a turn if the batch's keys have to be looked up again.
	Stale bool

	pauses    backoff.Pauses
	began     time.Time // when it first waited
	abandoned []keys.Slot
}

// settlesWithin is how long after its claim a slot's own writer is waited for.
const settlesWithin = time.Second

// Take gets on with the slot of a batch's verdict, into which the batch has not written. Afterwards the batch
// must be submitted again.
func (d *Detour) Take(ctx context.Context, l *Login, kb *keyed.Batch, why resolver.Why) error {
	l.store.Withdraw(kb)
	closed, err := l.close(ctx, kb)
	if closed || err != nil {
		return err
	}
	d.Stale = d.wait(ctx, time.UnixMilli(kb.Verdict.Claim.At))
	if !d.Stale && ctx.Err() == nil {
		d.Abandon(l, kb, why)
	}
	return ctx.Err()
}

// CloseUnused closes the slot of a batch's verdict if the batch has claimed it before it set other keys free.
// Records behind those must not be stored before them.
func (l *Login) CloseUnused(ctx context.Context, kb *keyed.Batch) (closed bool, err error) {
	if !l.IsPassthrough() || !kb.SlotUnreadable || !slices.Contains(kb.UnusedSlots, kb.Verdict.Claim.Slot) {
		return false, nil
	}
	return l.close(ctx, kb)
}

// wait pauses if a claim is young, and reports whether it did. The first pause does not depend on the
// claim's time, which may be from another clock.
func (d *Detour) wait(ctx context.Context, claimed time.Time) bool {
	if d.began.IsZero() {
		d.began = time.Now()
		return d.pauses.Wait(ctx, time.Time{})
	}
	if claimed.After(d.began) {
		claimed = d.began
	}
	until := claimed.Add(settlesWithin)
	if deadline, ok := ctx.Deadline(); ok && deadline.Before(until.Add(settlesWithin)) { // storing takes time, too
		until = d.began
	}
	return d.pauses.Wait(ctx, until)
}

// close sets the keys of the verdict's slot free if the shared store knows of nobody who writes there.
func (l *Login) close(ctx context.Context, kb *keyed.Batch) (closed bool, err error) {
	if kb.UseSlot(kb.Verdict.Claim.Slot) { // the batch has claimed the slot itself
		l.store.Refused(kb)
	}
	if closed, err = l.store.CloseSlot(ctx, kb); closed && err == nil {
		l.keys.NoteSlotMarks(kb, nil, step.UnknownOffset)
		kb.SlotUnreadable = true
	}
	return closed, err
}

// Abandon lets the records of a batch's verdict be stored again, and says why.
func (d *Detour) Abandon(l *Login, kb *keyed.Batch, why resolver.Why) {
	kb.SlotUnreadable = true
	slot := kb.Verdict.Claim.Slot
	// A shared store names the slot again if the next claim overtakes the news that its keys are free.
	isCounted := l.store.IsShared() && slices.Contains(d.abandoned, slot)
	if n := l.store.Abandon(kb); n > 0 && !isCounted {
		d.abandoned = append(d.abandoned, slot)
		l.client.Common.Stats.KeysUnchecked.Add(uint64(n))
		notice := slotUnreadable
		if why == resolver.Elsewhere {
			notice = slotElsewhere
		}
		notice.Topic = kb.Topic
		l.client.NoticeOnce(notice)
	}
}
