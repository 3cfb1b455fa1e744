package relay

import (
	"cmp"

	"github.com/oncegate/oncegate/internal/frame"
	"github.com/oncegate/oncegate/internal/wire"
	"github.com/oncegate/oncegate/proxy/internal/produce/coalesce"
)

// routeProduce lets the pipeline decide on a Produce request, and forwards what is new. It
// releases cost, now or later.
func (r *requestReader) routeProduce(h *wire.RequestHeader, request []byte, c *frame.Chunk, cost int64) error {
	s := r.s
	s.watch.Arrive(s.cfg.Clock)
	wantsResponse, err := s.pipe.Read(h, request)
	if err != nil {
		s.memory.Release(cost)
		return err
	}
	if !wantsResponse && s.pipe.IsOld() {
		rest := s.pipe.PassOld(request)
		if rest != nil {
			r.forward(nil, rest)
		}
		r.flushAndRelease(cost)
		return nil
	}
	if !wantsResponse && s.pipe.Writes() {
		return r.routeWritten(h, request, c, cost)
	}
	if !wantsResponse {
		isUnchanged := s.pipe.Pass(len(request))
		if isUnchanged {
			r.forward(nil, request)
			r.flushAndRelease(cost)
			return nil
		}
	}
	cost, err = r.reserveProduce(len(request), cost)
	if err != nil {
		return err
	}
	return r.writer.Write(coalesce.Request{Header: *h, Frame: request, Chunk: c, Cost: cost, WantsResponse: wantsResponse})
}

// routeWritten routes a request with acks=0 whose batches go to the writer.
func (r *requestReader) routeWritten(h *wire.RequestHeader, request []byte, c *frame.Chunk, cost int64) (err error) {
	cost, err = r.reserveProduce(len(request), cost)
	if err != nil {
		return err
	}
	r.s.mu.Lock()
	r.s.up.renewal.usesAcks0 = true
	r.s.mu.Unlock()
	return r.decide(&coalesce.Request{Header: *h, Frame: request, Chunk: c, Cost: cost})
}

// routeReserved routes a Produce request whose memory is reserved.
func (r *requestReader) routeReserved(next coalesce.Request) error {
	if !next.WantsResponse {
		return r.routeAcks0(&next)
	}
	return r.decide(&next)
}

// decide lets the pipeline decide on a request, and queues it.
func (r *requestReader) decide(next *coalesce.Request) (err error) {
	s := r.s
	begun := next.Responses != nil // a group has stored some of its batches already
	if !begun && s.isTooLate() {
		s.memory.Release(next.Cost)
		return frame.ErrStopped
	}
	if s.pipe.HasStamped() {
		s.out.forgetIfMany()
	}
	p := s.newPending(&next.Header)
	p.handling, p.Group, p.Responses, p.Delivery = handleProduce, next.Group, next.Responses, next.Delivery
	p.Acks0 = !next.WantsResponse
	p.keep(next.Frame, next.Chunk, next.Cost)
	err = s.pipe.Decide(&p.Request)
	switch {
	case err != nil:
	case p.IsForwarded() && !begun && s.isTooLate(): // the decision may have waited
		err = frame.ErrStopped
	case p.Acks0 && p.IsForwarded() && p.Awaited != len(p.Batches): // the writer can't take it after all
		s.pipe.Undo(&p.Request)
		r.forward(nil, next.Frame)
		r.flush()
		s.release(p)
	case p.IsForwarded():
		err = r.forwardProduce(p)
	default:
		r.enqueueAnswered(p)
	}
	if err != nil {
		s.pipe.Undo(&p.Request)
		s.release(p)
	}
	return err
}

// forwardProduce queues a request for the broker after the pipeline has decided on it.
func (r *requestReader) forwardProduce(p *pending) error {
	s := r.s
	s.mu.Lock()
	if s.client.MissesRecorded.Load() {
		// The client has gone, so p will leave receipts. Its retry on another connection must wait until they exist.
		ended := s.pipe.BeginDisconnect()
		defer ended()
	}
	if err := s.pipe.Queueing(&p.Request); err != nil {
		s.mu.Unlock()
		return err
	}
	// The next requests are read right into the journal, unless the client may send its password again.
	if r.in.Memory == nil && len(p.Stamps) > 0 && !s.client.SASLPassthrough.Load() {
		r.in.Memory = s.cfg.Journal
	}
	s.watch.Queued(&p.Request)
	if p.Sent != nil {
		s.up.queue(p, p.CorrelationID, p.Sent)
	}
	missed := s.push(p)
	if s.pipe.Writers().Deliver() { // it releases mu
		r.localReady = true
	}
	s.pipe.ReadMissed(missed)
	return nil
}

// routeAcks0 handles a Produce request with acks=0 whose messages have ids.
func (r *requestReader) routeAcks0(next *coalesce.Request) (err error) {
	s := r.s
	s.mu.Lock()
	s.serving = true
	s.up.renewal.usesAcks0 = true
	s.up.writesForAcks0 = true
	s.mu.Unlock()
	rest, err := s.pipe.WriteAcks0(next.Frame, next.Group)
	if rest != nil {
		r.forward(nil, rest)
	}
	r.flushAndRelease(next.Cost)
	return err
}

// reserveProduce takes the memory that a Produce request of size bytes needs until it is answered.
// held is the memory that its frame has already. After an error, the request holds no memory.
func (r *requestReader) reserveProduce(size int, held int64) (cost int64, err error) {
	defer r.s.memory.Done()
	ofFrame := cmp.Or(held, int64(size))
	besides, err := r.s.pipe.Memory(ofFrame)
	if r.isQueueLong {
		besides += pendingBytes
	}
	if more := ofFrame + besides - held; err == nil && more > 0 {
		err = r.s.memory.Take(more, held > 0)
	}
	if err != nil {
		r.s.memory.Release(held)
		return 0, err
	}
	return ofFrame + besides, nil
}
