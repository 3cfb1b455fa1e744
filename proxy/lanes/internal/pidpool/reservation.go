package pidpool

import (
	"github.com/oncegate/oncegate/internal/kafka/produceerr"
	"github.com/oncegate/oncegate/proxy/lanes/internal/sequencer"
)

// Reservation is one batch's exclusive use of a producer's next slot in a partition. The methods of the zero
// value do nothing. A batch that is written into the slot of an older one has the zero value.
//
// End, EndWithIDs, Free, Park and RetireProducerID each end the reservation. Only one of them may be called.
type Reservation struct {
	Records  int32 // the number of records in the batch; the caller sets it before the reservation ends
	producer *Producer
	counter  *sequencer.Counter
}

// End ends the reservation. action follows from the broker's response. open says that the client has missed
// that response, so its retry may still go into the slot.
func (r *Reservation) End(action produceerr.SequenceAction, open bool) {
	r.end(sequencer.Write{Records: r.Records, Open: open}, action)
}

// EndWithIDs works like End, for a slot in which ids are pending. from is the lowest offset that the slot's
// batch can have.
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

// Free ends the reservation of a slot that nobody else writes into. If the broker has stored the batch, the
// sequence counter advances by r.Records.
func (r *Reservation) Free(stored bool) {
	if stored {
		r.End(produceerr.NextSlot, false)
	} else {
		r.End(produceerr.SameSlot, false)
	}
}

// Park ends the reservation, and keeps the slot from being reserved again. from is the lowest offset that the
// slot's batch can have.
func (r *Reservation) Park(from int64) { r.EndWithIDs(produceerr.AfterSlotContent, from) }

// RetireProducerID ends the reservation and retires the producer, since nobody knows its next sequence number.
func (r *Reservation) RetireProducerID() { r.End(produceerr.RetireProducerID, false) }
