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
	counter  *sequencer.Counter
}

// End ends a turn as the broker's answer says. open tells whether the client has missed the answer,
// so that its retry may go into the slot.
func (r *Reservation) End(action produceerr.SequenceAction, open bool) {
	r.end(sequencer.Write{Records: r.Records, Open: open}, action)
}

// EndWithIDs is End for a slot in which keys are pending. The batch in the slot can't lie before the
// offset from.
func (r *Reservation) EndWithIDs(action produceerr.SequenceAction, from int64) {
	r.end(sequencer.Write{Records: r.Records, PendingIDs: true, From: from}, action)
}

func (r *Reservation) end(w sequencer.Write, action produceerr.SequenceAction) {
	if r.producer == nil {
		return
	}
	r.producer.mu.Lock()
	defer r.producer.mu.Unlock()
	r.producer.core.End(r.counter, w, action)
}

// Free ends a turn whose slot nobody else writes into. If the broker has stored the batch, the lane
// moves on by t.Records.
func (r *Reservation) Free(stored bool) {
	if stored {
		r.End(produceerr.NextSlot, false)
	} else {
		r.End(produceerr.SameSlot, false)
	}
}

// Park ends a turn as Free does, but its slot is not used again. The batch in the slot can't lie
// before the offset from.
func (r *Reservation) Park(from int64) { r.EndWithIDs(produceerr.AfterSlotContent, from) }

// RetireProducerID records that nobody knows what the broker has of the batch's lane.
func (r *Reservation) RetireProducerID() { r.End(produceerr.RetireProducerID, false) }
