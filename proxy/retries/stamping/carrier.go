package stamping

import (
	"github.com/oncegate/oncegate/dedup/stamp"
	"github.com/oncegate/oncegate/proxy/step"
	"github.com/oncegate/oncegate/proxy/step/topics"
	"github.com/oncegate/oncegate/proxy/writer"
)

// A client's batches with acks=0 keep their order across its connections; see relay/carrier.go.

// mayMove reports whether p can move to another connection. Clients with several connections to a broker send one batch in
// a request. The writers of other requests wait instead; see writer.Set.Hold.
func (s *Step) mayMove(p *step.Request) bool {
	return p.Acks0 && len(p.Batches) == 1 && !s.client.SASLPassthrough.Load()
}

// carrierIn returns the client's other connection that has queued its last batch with acks=0 for a place, or nil.
func (s *Step) carrierIn(at stamp.Place) *step.Client {
	other := s.cfg.Clients.Find(s.identity.Carrier(topics.Partition{Topic: at.Topic, Index: at.Partition}))
	if other == nil || other == s.client || other.Digest() != at.Client {
		return nil
	}
	return other
}

// movesTo reports whether p will join the parts of a set, so that it need not wait for them.
func (s *Step) movesTo(p *step.Request, set *writer.Set) bool {
	if !s.mayMove(p) {
		return false
	}
	carrier := s.carrierIn(p.Stamps[0].Place)
	return carrier != nil && carrier.Writers == set
}

// CarrierOf returns the connection to which p may have to move, or nil. mayWait is false if others wait for p.
func (s *Step) CarrierOf(p *step.Request) (carrier *step.Client, mayWait bool) {
	if !s.mayMove(p) || p.Batches[0].Disposition != step.Stamped {
		return nil, false
	}
	s.conn.Lock()
	defer s.conn.Unlock()
	if s.set.IsWanted() { // the carrier's batches may be newer
		return nil, false
	}
	return s.carrierIn(p.Stamps[0].Place), !s.set.IsAwaited()
}

// IsCarriedBy reports whether a carrier's writer is still at work in the current request's partition. The caller holds the
// carrier's lock.
func (s *Step) IsCarriedBy(carrier *Step) bool {
	return !carrier.client.SASLPassthrough.Load() && carrier.set.Carrying(s.taken[0].Target, s.client.Topics) != nil
}

// MoveTo gives the batch of p to that writer, instead of this connection's. The caller holds the carrier's lock.
func (s *Step) MoveTo(carrier *Step, p *step.Request) {
	p.Number = 0 // it has no place among that connection's requests
	part := s.partFor(p, 0)
	carrier.add(carrier.set.Carrying(s.taken[0].Target, s.client.Topics), &part)
}
