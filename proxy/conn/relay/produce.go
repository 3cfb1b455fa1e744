package relay

import (
	"cmp"

	"github.com/oncegate/oncegate/internal/kafka/frame"
	"github.com/oncegate/oncegate/internal/kafka/wire"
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
	if !wantsResponse && s.pipe.Pass(len(request)) {
		r.forward(nil, request)
		r.flushAndRelease(cost)
		return nil
	}
	cost, err = r.reserveProduce(len(request), cost)
	if err != nil {
		return err
	}
	if !wantsResponse {
		s.mu.Lock()
		s.up.renewal.usesAcks0 = true
		s.mu.Unlock()
	}
	if s.isTooLate() {
		s.memory.Release(cost)
		return frame.ErrStopped
	}
	if s.pipe.HasStamped() {
		s.out.forgetIfMany()
	}
	p := s.newPending(h)
	p.handling, p.Acks0 = handleProduce, !wantsResponse
	p.keep(request, c, cost)
	if err := r.decide(p); err != nil {
		s.pipe.Undo(&p.Request)
		s.release(p)
		return err
	}
	return nil
}

// decide lets the pipeline decide on a request, and queues it.
func (r *requestReader) decide(p *pending) error {
	err := r.s.pipe.Decide(&p.Request)
	if r.s.client.Disconnected.Load() { // the decision may have waited, and p was in no queue meanwhile
		r.s.mu.Lock()
		r.s.out.noteIfLeft(p)
		r.s.mu.Unlock()
	}
	if err != nil {
		return err
	}
	if p.Acks0 && p.Sent != nil { // the writer has not taken these batches, and no response comes for them
		r.forward(nil, p.Sent)
		r.flush()
		p.Sent, p.IsAnswered = nil, p.Awaited == 0
	}
	switch {
	case !p.IsForwarded():
		r.enqueueAnswered(p)
		return nil
	case r.s.isTooLate(): // the decision may have waited
		return frame.ErrStopped
	}
	if isMoved, err := r.moveToCarrier(p); isMoved || err != nil {
		return err
	}
	return r.forwardProduce(p)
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
