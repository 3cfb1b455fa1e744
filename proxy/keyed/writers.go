package keyed

import (
	"context"
	"slices"

	"github.com/oncegate/oncegate/dedup/keys"
	"github.com/oncegate/oncegate/internal/keystore"
)

// Join must be called before records are written into the slot of the batch's verdict. It reports
// whether they may be. Otherwise the slot is closed (see keys.Writers).
func (k *Keys) Join(ctx context.Context, kb *Batch) (open bool, err error) {
	slot := kb.Verdict.Claim.Slot
	if k.Store == nil || kb.Uses(slot) {
		return true, nil
	}
	now, err := k.Store.CountWriters(ctx, slot, k.WindowOf(kb.Rule), func(w keys.Writers) keys.Writers { return w.Join(slot.Partition != kb.Mine.Partition) })
	return now != keys.Closed, err
}

// Uses records that the batch writes into a slot. It reports whether the batch counts as its writer
// already, since it has claimed keys for it.
func (kb *Batch) Uses(slot keys.Slot) (counted bool) {
	i := slices.Index(kb.Unused, slot)
	if i >= 0 {
		kb.Unused = slices.Delete(kb.Unused, i, i+1)
	}
	return i >= 0
}

// Refused records that a broker has refused the only copy of what was written for the batch's
// verdict. It must be called before the client gets the error, and may wait for the shared store.
func (k *Keys) Refused(kb *Batch) {
	if k.Store == nil {
		k.settle(kb, true, func() { kb.Table.Refused(kb.Verdict.Claim) })
		return
	}
	k.leave(kb, kb.Verdict.Claim.Slot)
}

// GiveUp records that the batch writes nothing more, and that its client gets no success for it.
func (k *Keys) GiveUp(kb *Batch) {
	if kb.passed != nil {
		k.mu.Lock()
		k.replays.Failed(kb.passed)
		k.mu.Unlock()
	}
	for _, slot := range kb.Unused {
		k.leave(kb, slot)
	}
	kb.Unused = nil
}

// CloseSlot reports whether the slot of the batch's verdict is closed. It closes one that has no writers.
// In memory, the keys of such a slot are free already.
func (k *Keys) CloseSlot(ctx context.Context, kb *Batch) (closed bool, err error) {
	if k.Store == nil {
		return false, nil
	}
	now, err := k.Store.CountWriters(ctx, kb.Verdict.Claim.Slot, k.WindowOf(kb.Rule), keys.Writers.Close)
	return now == keys.Closed, err
}

// Release sets the keys free that a refused batch has claimed in the shared store. They stay pending if
// somebody else has begun to write one of them into the batch's slot, or if the store is down.
func (k *Keys) Release(ctx context.Context, kb *Batch) {
	if !kb.Uses(kb.Mine) {
		return
	}
	now, _ := k.Store.CountWriters(ctx, kb.Mine, k.WindowOf(kb.Rule), func(w keys.Writers) keys.Writers { return w.Leave().Close() })
	if now == keys.Closed {
		k.Store.Free(&keystore.Batch{Records: kb.Records, Slot: kb.Mine, At: kb.At})
	}
}

// leave counts a writer out. If the store is down, the slot stays open. It logs that itself.
func (k *Keys) leave(kb *Batch, slot keys.Slot) {
	k.Store.CountWriters(context.Background(), slot, k.WindowOf(kb.Rule), keys.Writers.Leave)
}
