package relay

import (
	"time"

	"github.com/oncegate/oncegate/internal/backoff"
)

// A client with acks=0 does not wait, so it may send its next batch over another connection while the writer still has
// the last one. kafka-go does that. With Kafka alone, the first batch would be stored by then. Such a request needs no
// response, so it moves into the session that has the earlier batches: the partition's carrier.

// moveToCarrier moves a request that was decided on into another session, if its partition has a carrier that is still at
// work. It waits for room there. It reports whether it has moved p, which then belongs to that session.
func (r *requestReader) moveToCarrier(p *pending) (isMoved bool, err error) {
	for pause := time.Millisecond; ; pause = backoff.NextLook(pause) {
		carrier, mayWait := r.s.pipe.CarrierOf(&p.Request)
		if carrier == nil {
			return false, nil
		}
		if isMoved, mustWait := r.moveTo(carrier.Conn.(conn).s, p, mayWait); !mustWait {
			return isMoved, nil
		}
		if err := r.await(nil, time.After(pause)); r.s.client.Ctx.Err() != nil {
			return false, err
		}
	}
}

func (r *requestReader) moveTo(to *Session, p *pending, mayWait bool) (isMoved, mustWait bool) {
	defer to.pipe.Writers().Settle()
	to.mu.Lock()
	defer to.mu.Unlock()
	switch {
	case to.client.Ctx.Err() != nil || !r.s.pipe.IsCarriedBy(&to.pipe):
		return false, false
	case mayWait && (to.pending.size >= maxPending || !to.pipe.Writers().TakesMore()):
		return false, true
	}
	r.s.pipe.MoveTo(&to.pipe, &p.Request)
	p.payer = &r.s.memory
	to.pending.push(p)
	return true, false
}
