package lanes

import (
	"github.com/oncegate/oncegate/internal/meaning"
	"github.com/oncegate/oncegate/internal/numbering"
)

// Turn is the use of a lane by one batch. The zero value has no lane, and its methods do nothing. It
// is that of a batch which is written into the slot of an older one.
//
// Only one call of End, EndWithKeys, Free or Park may end a turn.
type Turn struct {
	Records  int32 // how many the batch has; the caller must set it before the turn ends
	producer *Producer
	lane     *numbering.Lane
}

// End ends a turn as the broker's answer says. open tells whether the client has missed the answer,
// so that its retry may go into the slot.
func (t *Turn) End(fate meaning.Fate, open bool) {
	t.end(numbering.Write{Records: t.Records, Open: open}, fate)
}

// EndWithKeys is End for a slot in which keys are pending. The batch in the slot can't lie before the
// offset from.
func (t *Turn) EndWithKeys(fate meaning.Fate, from int64) {
	t.end(numbering.Write{Records: t.Records, Keys: true, From: from}, fate)
}

func (t *Turn) end(w numbering.Write, fate meaning.Fate) {
	if t.producer == nil {
		return
	}
	t.producer.mu.Lock()
	defer t.producer.mu.Unlock()
	t.producer.core.End(t.lane, w, fate)
}

// Free ends a turn whose slot nobody else writes into. If the broker has stored the batch, the lane
// moves on by t.Records.
func (t *Turn) Free(stored bool) {
	if stored {
		t.End(meaning.NextSlot, false)
	} else {
		t.End(meaning.SameSlot, false)
	}
}

// Park ends a turn as Free does, but its slot is not used again. The batch in the slot can't lie
// before the offset from.
func (t *Turn) Park(from int64) { t.EndWithKeys(meaning.BehindHeld, from) }

// Spoil records that nobody knows what the broker has of the batch's lane.
func (t *Turn) Spoil() { t.End(meaning.Spoiled, false) }
