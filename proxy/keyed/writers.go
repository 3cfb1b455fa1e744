package keyed

import (
	"context"
	"slices"

	"github.com/oncegate/oncegate/dedup/keys"
)

// Join must be called before records are written into the slot of the batch's verdict. It reports
// whether they may be. Otherwise the slot is closed (see keys.Writers).
func (k *Keys) Join(ctx context.Context, kb *Batch) (open bool, err error) {
	slot := kb.Verdict.Claim.Slot
	if k.Store == nil || kb.Uses(slot) {
		return true, nil
	}
	now, err := k.Store.CountWriters(ctx, slot, func(w keys.Writers) keys.Writers { return w.Join(slot.Partition != kb.Mine.Partition) })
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
	k.leave(kb.Verdict.Claim.Slot)
}

// GiveUp records that the batch writes nothing more.
func (k *Keys) GiveUp(kb *Batch) {
	for _, slot := range kb.Unused {
		k.leave(slot)
	}
	kb.Unused = nil
}

// leave counts a writer out. If the store is down, the slot stays open. It logs that itself.
func (k *Keys) leave(slot keys.Slot) {
	k.Store.CountWriters(context.Background(), slot, keys.Writers.Leave)
}
