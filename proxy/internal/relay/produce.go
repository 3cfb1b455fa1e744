package relay

import (
	"cmp"

	"github.com/oncegate/oncegate/internal/frame"
	"github.com/oncegate/oncegate/internal/wire"
	"github.com/oncegate/oncegate/proxy/internal/produce"
)

// routeProduce lets the pipeline decide on a Produce request, and forwards what is new. It is
// responsible for giving cost back.
func (r *requests) routeProduce(h *wire.RequestHeader, request []byte, c *frame.Chunk, cost int64) error {
	s := r.s
	if h.Version < produce.FirstVersion {
		s.memory.Release(cost)
		p := s.newPending(h)
		err := s.pipe.RefuseOld(&p.Request, h, request)
		if err == nil {
			r.enqueueAnswered(p)
		}
		return err
	}
	s.watch.Arrive(s.cfg.Clock)
	wantsAnswer, err := s.pipe.Read(h, request)
	if err != nil {
		s.memory.Release(cost)
		return err
	}
	if !wantsAnswer {
		return r.routeUnheard(request, cost)
	}
	if cost, err = r.reserveProduce(len(request), cost); err != nil {
		return err
	}
	if len(s.pipe.OwnIDs().All()) > 0 {
		s.out.forgetIfMany()
	}
	p := s.newPending(h)
	p.reply = replyProduce
	p.keep(request, c, cost)
	switch err = s.pipe.Decide(&p.Request); {
	case err != nil:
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
	if r.in.Memory == nil && len(p.Stamps) > 0 && !s.client.OwnLogin.Load() {
		r.in.Memory = s.cfg.Journal
	}
	missed := s.push(p)
	s.watch.Queued(&p.Request)
	s.up.follow(p)
	s.up.unsent = frame.Append(s.up.unsent, p.Sent)
	s.mu.Unlock()
	s.pipe.ReadMissed(missed)
	return nil
}

// routeUnheard handles a Produce request with acks=0. It is responsible for giving cost back.
func (r *requests) routeUnheard(request []byte, cost int64) (err error) {
	s := r.s
	if !s.pipe.Pass(len(request)) {
		if cost, err = r.reserveProduce(len(request), cost); err != nil {
			return err
		}
		s.mu.Lock()
		s.serving, s.up.renewal.withoutAcks, s.up.standsIn = true, true, true
		s.mu.Unlock()
		request, err = s.pipe.StoreUnheard(request, s.out.hasBacklog(s.cfg.Clock.Now()))
		s.mu.Lock()
		s.up.standsIn = false
		s.mu.Unlock()
		if err != nil && s.parting.Load() {
			s.client.Log().Warn("the broker's connection has ended; the messages of a client with acks=0 that were not written yet are lost")
		}
	}
	if request != nil {
		r.forward(nil, request)
	}
	r.passed(cost)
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
