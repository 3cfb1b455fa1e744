package relay

// A client with acks=0 does not wait, so it may send its next batch over another connection while the writer still has
// the last one. kafka-go does that. With Kafka alone, the first batch would be stored by then. Such a request needs no
// response, so it moves into the session that has the earlier batches: the partition's carrier.

// moveToCarrier moves a request that was decided on into another session, if its partition has a carrier with room for
// it. It reports whether it did. p then belongs to that session.
func (r *requestReader) moveToCarrier(p *pending) bool {
	carrier := r.s.pipe.CarrierOf(&p.Request)
	if carrier == nil {
		return false
	}
	to := carrier.Conn.(conn).s
	to.mu.Lock()
	isMoved := to.pending.size < maxPending && r.s.pipe.MoveTo(&to.pipe, &p.Request)
	if isMoved {
		p.payer = &r.s.memory
		to.pending.push(p)
	}
	to.mu.Unlock()
	to.pipe.Writers().Settle()
	return isMoved
}
