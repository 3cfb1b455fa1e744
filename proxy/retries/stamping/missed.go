package stamping

import (
	"github.com/oncegate/oncegate/dedup/stamp"
	"github.com/oncegate/oncegate/internal/kafka/frame"
	"github.com/oncegate/oncegate/proxy/retries/receipts"
	"github.com/oncegate/oncegate/proxy/step"
)

// Only the relay knows which responses have reached the client. It calls the methods in this file, which make
// receipts for the batches whose success has not arrived.

// Missed holds copies that were just opened. Their records still have to be read; see ReadMissed.
type Missed []openedCopy

type openedCopy struct {
	receipts.Unread
	batch []byte
	chunk *frame.Chunk // the memory in which batch lies; nil for none
}

// Miss records that p's client surely gets no success for p. It appends the new open copies to all, and
// returns the result. The caller holds the connection's lock.
func (s *Step) Miss(p *step.Request, all Missed) Missed {
	for i := range p.Stamps {
		all = append(all, s.missOne(p, i)...)
	}
	return all
}

// missOne records that the client gets no success for batch i, which becomes an open copy. The caller must pass the result to
// ReadMissed.
func (s *Step) missOne(p *step.Request, i int) Missed {
	p.Stamps[i].Link, p.Stamps[i].LeftEarly = stamp.Link(s.client.Link), s.checkLeftEarly(p)
	u, isNew := s.cfg.Receipts.Missed(&p.Stamps[i].Batch)
	if !isNew {
		return nil
	}
	s.cfg.Stats.Doubts.Add(1)
	s.noteOpened(p.Stamps[i].Copy)
	st := &p.Stamps[i]
	if st.InSlot || st.AtLeader {
		// No broker has said that all replicas have the slot filled, so the first search that finds nothing is final.
		// Count all allowed searches as used.
		st.Copy.Searches = receipts.MaxSearches
	}
	s.cfg.Receipts.SetLocation(st.Copy, st.Location)
	batch := p.Records(i)
	if batch == nil {
		return nil
	}
	if p.Chunk != nil {
		p.Chunk.Retain()
	}
	return Missed{{u, batch, p.Chunk}}
}

// checkLeftEarly reports whether the client has closed the connection before any of its requests could time out. It
// records if p may have timed out, since one timeout makes a library fail all requests of the connection. Miss gets the
// oldest first, so it is enough to remember that.
func (s *Step) checkLeftEarly(p *step.Request) bool {
	leftAt := s.client.LeftAt.Load()
	if leftAt == 0 {
		return false
	}
	if leftAt-p.Since >= stamp.ShortestTimeout {
		s.hasTimedOut.Store(true)
	}
	return !s.hasTimedOut.Load()
}

// ReadMissed reads the records of copies. That takes time, so the connection must not be locked.
func (s *Step) ReadMissed(all Missed) {
	for _, u := range all {
		s.cfg.Receipts.Read(u.Unread, u.batch)
		if u.chunk != nil {
			u.chunk.Release()
		}
	}
}

// Queued is called when p has entered the queue. It starts the writing of p's batches. If the client has closed the
// connection meanwhile, Queued returns p's open copies. The caller holds the connection's lock.
func (s *Step) Queued(p *step.Request) Missed {
	s.deciding = nil
	if p.Awaited > 0 {
		s.write(p)
	}
	if s.client.MissesRecorded.Load() {
		return s.Miss(p, nil)
	}
	return nil
}

// BeginDisconnect makes the client's retries wait until ended is called. Before that, the caller must record
// which responses this connection has missed.
func (s *Step) BeginDisconnect() (ended func()) {
	client := s.client.Digest()
	s.cfg.Receipts.BeginDisconnect(client)
	return func() { s.cfg.Receipts.EndDisconnect(client) }
}

// BeforeDelivery records in the journal that the response to p is about to be written. The caller holds the
// connection's lock.
func (s *Step) BeforeDelivery(p *step.Request) {
	for i := range p.Stamps {
		s.cfg.Receipts.BeforeDelivery(&p.Stamps[i].Batch)
	}
}

// Delivered records that the response to p has reached the client, or may have.
func (s *Step) Delivered(p *step.Request) {
	for i := range p.Stamps {
		s.cfg.Receipts.Delivered(&p.Stamps[i].Batch)
	}
}

// holdClaims remembers that a batch of p has claimed receipts before p is in the queue. So ClientGone can
// give them back. If the client has disconnected already, holdClaims gives them back at once. The caller holds
// the connection's lock.
func (s *Step) holdClaims(p *step.Request, st *step.Stamp) {
	s.deciding = p
	if s.client.MissesRecorded.Load() {
		s.returnClaims(st)
	}
}

// ClientGone is called when the client has disconnected. It gives back the receipts that the current request
// has claimed, and tells the writers. The caller holds the connection's lock.
func (s *Step) ClientGone() {
	for _, w := range s.set.ClientGone() {
		s.holdOpen(w)
	}
	if s.deciding != nil {
		for i := range s.deciding.Stamps {
			s.returnClaims(&s.deciding.Stamps[i])
		}
	}
}

// returnClaims gives back the receipts of a batch that is not in the queue yet. The caller holds the
// connection's lock.
func (s *Step) returnClaims(st *step.Stamp) {
	if st.Claims != nil {
		s.cfg.Receipts.Undo(st.Claims, nil)
		st.Claims = nil
	}
}
