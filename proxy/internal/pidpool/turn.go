package pidpool

import (
	"github.com/oncegate/oncegate/internal/produceerr"
	"github.com/oncegate/oncegate/internal/sequencer"
)

// Reservation is the use of a lane by one batch. The zero value has no lane, and its methods do nothing. It
// is that of a batch which is written into the slot of an older one.
//
// Only one call of End, EndWithIDs, Free or Park may end a turn.
type Reservation struct {
	Records  int32 // how many the batch has; the caller must set it before the turn ends
	producer *Producer
	lane     *sequencer.Counter
}

// End ends a turn as the broker's answer says. open tells whether the client has missed the answer,
// so that its retry may go into the slot.
func (t *Reservation) End(fate produceerr.SequenceAction, open bool) {
	t.end(sequencer.Write{Records: t.Records, Open: open}, fate)
}

// EndWithIDs is End for a slot in which keys are pending. The batch in the slot can't lie before the
// offset from.
func (t *Reservation) EndWithIDs(fate produceerr.SequenceAction, from int64) {
	t.end(sequencer.Write{Records: t.Records, Keys: true, From: from}, fate)
}

func (t *Reservation) end(w sequencer.Write, fate produceerr.SequenceAction) {
	if t.producer == nil {
		return
	}
	t.producer.mu.Lock()
	defer t.producer.mu.Unlock()
	t.producer.core.End(t.lane, w, fate)
}

// Free ends a turn whose slot nobody else writes into. If the broker has stored the batch, the lane
// moves on by t.Records.
func (t *Reservation) Free(stored bool) {
	if stored {
		t.End(produceerr.NextSlot, false)
	} else {
		t.End(produceerr.SameSlot, false)
	}
}

// Park ends a turn as Free does, but its slot is not used again. The batch in the slot can't lie
// before the offset from.
func (t *Reservation) Park(from int64) { t.EndWithIDs(produceerr.AfterHeld, from) }

// RetireProducerID records that nobody knows what the broker has of the batch's lane.
func (t *Reservation) RetireProducerID() { t.End(produceerr.RetireProducerID, false) }
