package relay

import (
	"cmp"

	"github.com/oncegate/oncegate/internal/frame"
	"github.com/oncegate/oncegate/internal/wire"
	"github.com/oncegate/oncegate/proxy/internal/produce/coalesce"
)

// routeProduce lets the pipeline decide on a Produce request, and forwards what is new. It is
// responsible for giving cost back.
func (r *requests) routeProduce(h *wire.RequestHeader, request []byte, c *frame.Chunk, cost int64) error {
	s := r.s
	s.watch.Arrive(s.cfg.Clock)
	wantsResponse, err := s.pipe.Read(h, request)
	if err != nil {
		s.memory.Release(cost)
		return err
	}
	if !wantsResponse && s.pipe.IsOld() {
		if rest := s.pipe.PassOld(request); rest != nil {
			r.forward(nil, rest)
		}
		r.passed(cost)
		return nil
	}
	if !wantsResponse && s.pipe.Pass(len(request)) {
		r.forward(nil, request)
		r.passed(cost)
		return nil
	}
	if cost, err = r.reserveProduce(len(request), cost); err != nil {
		return err
	}
	return r.writer.Write(coalesce.Request{Header: *h, Frame: request, Chunk: c, Cost: cost, WantsResponse: wantsResponse})
}

// routeReserved is routeProduce for a request that has its memory.
func (r *requests) routeReserved(next coalesce.Request) (err error) {
	s := r.s
	if !next.WantsResponse {
		return r.routeUnheard(&next)
	}
	begun := next.Responses != nil // some of it is stored with a group
	mustStop := func() bool { return !begun && (s.isDropped(next.Group != nil) || s.isTooLate()) }
	if mustStop() {
		s.memory.Release(next.Cost)
		return frame.ErrStopped
	}
	if len(s.pipe.ProducerIDs().All()) > 0 {
		s.out.forgetIfMany()
	}
	p := s.newPending(&next.Header)
	p.reply, p.Group, p.Responses, p.Delivery = replyProduce, next.Group, next.Responses, next.Delivery
	p.keep(next.Frame, next.Chunk, next.Cost)
	s.deciding.Store(p.Since)
	err = s.pipe.Decide(&p.Request)
	s.deciding.Store(0)
	switch {
	case err != nil:
	case p.IsForwarded() && mustStop(): // the decision may have waited
		err = frame.ErrStopped
	case p.IsForwarded():
		err = r.forwardProduce(p)
	default:
		r.enqueueAnswered(p)
	}
	if err != nil {
		s.pipe.Undo(&p.Request)
		s.letGo(p)
	}
	return err
}

// forwardProduce is forward for a request that the pipeline has decided on.
func (r *requests) forwardProduce(p *pending) error {
	s := r.s
	s.mu.Lock()
	if s.client.Ended.Load() { // a retry that comes after Queueing must wait until p's copies are open
		ended := s.pipe.Ending()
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
	missed := s.push(p)
	s.allowed--
	s.watch.Queued(&p.Request)
	s.up.follow(p)
	s.up.unsent = frame.Append(s.up.unsent, p.Sent)
	s.mu.Unlock()
	s.pipe.ReadMissed(missed)
	return nil
}

// routeUnheard handles a Produce request with acks=0 that has keys.
func (r *requests) routeUnheard(next *coalesce.Request) (err error) {
	s := r.s
	s.mu.Lock()
	s.serving, s.up.renewal.withoutAcks, s.up.standsIn = true, true, true
	s.mu.Unlock()
	rest, err := s.pipe.WriteAcks0(next.Frame, next.Group)
	if rest != nil {
		r.forward(nil, rest)
	}
	r.passed(next.Cost)
	return err
}

// reserveProduce takes the memory that a Produce request of size bytes needs until it is answered.
// held is what its frame has taken already. After an error it holds nothing.
func (r *requests) reserveProduce(size int, held int64) (cost int64, err error) {
	defer r.s.memory.Done()
	ofFrame := cmp.Or(held, int64(size))
	besides, err := r.s.pipe.Memory(ofFrame)
	if more := ofFrame + besides - held; err == nil && more > 0 {
		err = r.s.memory.Take(more, held > 0)
	}
	if err != nil {
		r.s.memory.Release(held)
		return 0, err
	}
	return ofFrame + besides, nil
}
