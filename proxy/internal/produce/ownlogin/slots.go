package ownlogin

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/IBM/sarama"

	"github.com/oncegate/oncegate/dedup/keys"
	"github.com/oncegate/oncegate/internal/backoff"
	"github.com/oncegate/oncegate/internal/logs"
	"github.com/oncegate/oncegate/proxy/internal/notices"
	"github.com/oncegate/oncegate/proxy/internal/produce/step"
	"github.com/oncegate/oncegate/proxy/keyed"
)

// A pending slot is settled by writing into it, and reading what it holds. The client's connection can do
// that if its broker leads the slot's partition, and its user may read. Otherwise these are tried in turn:
//
//  1. A retry with all keys of the slot needs no reading.
//  2. A follower may show the slot's batch.
//  3. A slot that nobody writes into is empty, and can be closed.
//  4. The slot's own writer may be about to settle it.
//
// If all that fails, the records are stored again, and counted: a duplicate is better than a loss.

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

// Slots is what Turns needs of the step.
type Slots interface {
	// Fill writes the records of the batch's verdict into their slot, and finds out what it holds. If whole
	// is set, the broker's success proves that it holds them.
	Fill(ctx context.Context, whole bool) error
	// Held records the batch that the log has in the slot.
	Held(ctx context.Context, offset int64, batch []byte) error
	// IsForgotten reports whether the broker may have forgotten the slot, and would fill it again.
	IsForgotten() bool
}

// Turns takes one batch through the slots in which its keys are pending.
type Turns struct {
	// Stale is set after a turn if the batch's keys have to be looked up again.
	Stale bool

	pauses    backoff.Pauses
	began     time.Time // when it first waited
	abandoned []keys.Slot
}

// settlesWithin is how long after its claim a slot's own writer is waited for.
const settlesWithin = time.Second

// Take gets on with the slot of a batch's verdict. Afterwards the batch must be submitted again, unless the
// broker has refused it.
func (t *Turns) Take(ctx context.Context, l *Login, kb *keyed.Batch, slots Slots) error {
	t.Stale = false
	if !l.IsOwn() {
		return slots.Fill(ctx, false)
	}
	slot := kb.Verdict.Claim.Slot
	log := l.ask.Log(kb.Topic, slot.Partition)
	if slot.Partition != kb.Mine.Partition {
		if _, err := log.End(ctx); logs.IsElsewhere(err) {
			return t.goAround(ctx, l, kb, slots, slotElsewhere)
		} else if err != nil {
			return err
		}
	}
	// Records behind those that were set free must not be stored before them.
	if kb.Blind && slices.Contains(kb.Unused, slot) {
		if closed, err := l.close(ctx, kb); closed || err != nil {
			return err
		}
	}
	whole := false
	if !kb.Verdict.Sure {
		may, err := log.MayRead(ctx, slot.From)
		if err != nil {
			return err
		}
		if whole = !may; whole && (!l.isWhole(kb) || l.keys.IsExpired(kb) || slots.IsForgotten()) {
			return t.goAround(ctx, l, kb, slots, slotUnreadable) // a write could only add a copy
		}
	}
	err := slots.Fill(ctx, whole)
	if errors.Is(err, sarama.ErrTopicAuthorizationFailed) { // another batch has filled the slot
		t.abandon(l, kb, slotUnreadable)
		return nil
	}
	return err
}

// goAround is for a slot that the batch does not write into.
func (t *Turns) goAround(ctx context.Context, l *Login, kb *keyed.Batch, slots Slots, why notices.Notice) error {
	k, c := l.keys, kb.Verdict.Claim
	if k.Store == nil {
		k.Refused(kb) // the verdict has counted the batch as a writer
	}
	if why == slotElsewhere {
		found, err := l.ask.Log(kb.Topic, c.Slot.Partition).Find(ctx, logs.Search{ProducerID: c.Slot.ProducerID, Epoch: c.Slot.Epoch, First: c.Slot.First, From: c.Slot.From, Reach: logs.Committed})
		offset, held := found.Offset, found.Batch
		switch {
		case held != nil && k.IsExpired(kb):
			k.Found(kb, nil, step.UnknownOffset)
			return nil
		case held != nil:
			return slots.Held(ctx, offset, held)
		case errors.Is(err, sarama.ErrTopicAuthorizationFailed):
			why = slotUnreadable
		}
	}
	if closed, err := l.close(ctx, kb); closed || err != nil {
		return err
	}
	if t.Stale = t.wait(ctx, time.UnixMilli(c.At)); !t.Stale && ctx.Err() == nil {
		t.abandon(l, kb, why)
	}
	return ctx.Err()
}

// wait pauses if a claim is young, and reports whether it did. The first pause does not depend on the
// claim's time, which may be from another clock.
func (t *Turns) wait(ctx context.Context, claimed time.Time) bool {
	if t.began.IsZero() {
		t.began = time.Now()
		return t.pauses.Wait(ctx, time.Time{})
	}
	if claimed.After(t.began) {
		claimed = t.began
	}
	until := claimed.Add(settlesWithin)
	if deadline, ok := ctx.Deadline(); ok && deadline.Before(until.Add(settlesWithin)) { // storing takes time, too
		until = t.began
	}
	return t.pauses.Wait(ctx, until)
}

// close sets the keys of the verdict's slot free if the shared store knows of nobody who writes there.
func (l *Login) close(ctx context.Context, kb *keyed.Batch) (closed bool, err error) {
	if l.keys.Store == nil {
		return false, nil
	}
	if kb.Uses(kb.Verdict.Claim.Slot) { // the batch has claimed the slot itself
		l.keys.Refused(kb)
	}
	if closed, err = l.keys.CloseSlot(ctx, kb); closed && err == nil {
		l.keys.Found(kb, nil, step.UnknownOffset)
		kb.Blind = true
	}
	return closed, err
}

// abandon lets the records of a batch's verdict be stored again, and says why.
func (t *Turns) abandon(l *Login, kb *keyed.Batch, why notices.Notice) {
	kb.Blind = true
	slot := kb.Verdict.Claim.Slot
	// A shared store names the slot again if the next claim overtakes the news that its keys are free.
	isCounted := l.keys.Store != nil && slices.Contains(t.abandoned, slot)
	if n := kb.Abandon(l.keys); n > 0 && !isCounted {
		t.abandoned = append(t.abandoned, slot)
		l.client.Common.Stats.KeysUnchecked.Add(uint64(n))
		why.Topic = kb.Topic
		l.client.NoticeOnce(why)
	}
}
