package stamping

import (
	"github.com/oncegate/oncegate/internal/frame"
	"github.com/oncegate/oncegate/internal/records"
	"github.com/oncegate/oncegate/proxy/internal/produce/step"
	"github.com/oncegate/oncegate/proxy/internal/receipts"
)

// Only the connection knows which answers have reached the client. This file draws the conclusions.

// Missed holds copies that were just opened. Their records still have to be read; see ReadMissed.
type Missed []openedCopy

type openedCopy struct {
	receipts.Unread
	batch []byte
	skip  int          // so many of its first records are no part of the copy
	chunk *frame.Chunk // the memory in which batch lies; nil for none
}

// Miss records that p's client surely gets no success for it, and adds to all what that opens. The
// connection is locked.
func (s *Step) Miss(p *step.Request, all Missed) Missed {
	for i := range p.Stamps {
		all = append(all, s.missOne(p, i)...)
	}
	return all
}

// missOne is Miss for one batch.
func (s *Step) missOne(p *step.Request, i int) Missed {
	delivered := s.dropDelivered(p, i)
	u, isNew := s.cfg.Receipts.Missed(&p.Stamps[i].Batch)
	if !isNew {
		return nil
	}
	s.cfg.Stats.Doubts.Add(1)
	s.noteOpened(p.Stamps[i].Copy)
	if st := &p.Stamps[i]; st.Keyed != nil { // no broker has said that its slot is filled, so one search must do
		st.Copy.Searches = receipts.MaxSearches
	}
	batch := p.Records(i)
	if batch == nil {
		return nil
	}
	if p.Chunk != nil {
		p.Chunk.Retain()
	}
	return Missed{{u, batch, delivered, p.Chunk}}
}

// ReadMissed reads the records of copies. That takes time, so the connection must not be locked.
func (s *Step) ReadMissed(all Missed) {
	for _, u := range all {
		s.cfg.Receipts.Read(u.Unread, withoutFirst(u.batch, u.skip))
		if u.chunk != nil {
			u.chunk.Release()
		}
	}
}

// withoutFirst returns a batch without its first n records. The result is nil if the batch can't be read.
func withoutFirst(batch []byte, n int) []byte {
	if n == 0 {
		return batch
	}
	decoded, err := records.Decode(batch)
	if err != nil {
		return nil
	}
	rest, _ := decoded.Subset(func(i int) bool { return i >= n })
	return rest
}

// Queued is called when p has entered the queue. If its client has closed the connection meanwhile,
// Queued returns what p leaves open. The connection is locked.
func (s *Step) Queued(p *step.Request) Missed {
	s.deciding = nil
	if s.client.Ended.Load() {
		return s.Miss(p, nil)
	}
	return nil
}

// Fail records that the client is about to get an error for the batches of p without an
// answer.
func (s *Step) Fail(p *step.Request) {
	s.conn.Lock()
	var missed Missed
	for i := range p.Stamps {
		if p.Batches[i].Disposition != step.Local { // Oncegate has answered the others itself
			missed = append(missed, s.missOne(p, i)...)
		}
	}
	s.conn.Unlock()
	s.ReadMissed(missed)
}

// BeginDisconnect holds the client's retries back until ended is called. By then, it must be noted which answers
// this connection has missed.
func (s *Step) BeginDisconnect() (ended func()) {
	client := s.client.Digest()
	s.cfg.Receipts.BeginDisconnect(client)
	return func() { s.cfg.Receipts.EndDisconnect(client) }
}

// BeforeDelivery writes to the journal that the answer to p is about to be written; the connection is locked.
func (s *Step) BeforeDelivery(p *step.Request) {
	for i := range p.Stamps {
		s.cfg.Receipts.BeforeDelivery(&p.Stamps[i].Batch)
	}
}

// Delivered records that the answer to p has arrived, or may have.
func (s *Step) Delivered(p *step.Request) {
	for i := range p.Stamps {
		s.cfg.Receipts.Delivered(&p.Stamps[i].Batch)
	}
}

// holdClaims makes ReturnClaims give back the claims for a batch of p that isn't in the queue
// yet; the connection is locked.
func (s *Step) holdClaims(p *step.Request, st *step.Stamp) {
	s.deciding = p
	if s.client.Ended.Load() {
		s.returnClaims(st)
	}
}

// ReturnClaims gives back the claims of the request that is being decided on, since its client has
// gone. The connection is locked.
func (s *Step) ReturnClaims() {
	if s.deciding != nil {
		for i := range s.deciding.Stamps {
			s.returnClaims(&s.deciding.Stamps[i])
		}
	}
}

// returnClaims gives back the claims of a batch that isn't in the queue yet; the connection is locked.
func (s *Step) returnClaims(st *step.Stamp) {
	if st.Claims != nil {
		s.cfg.Receipts.Undo(st.Claims, nil)
		st.Claims = nil
	}
}
