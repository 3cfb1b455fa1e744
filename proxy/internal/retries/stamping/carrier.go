package stamping

import (
	"github.com/oncegate/oncegate/proxy/internal/produce/step"
)

// A client's batches with acks=0 keep their order across its connections; see relay/carrier.go.

// CarrierOf returns the client's other connection that has queued the last batch with acks=0 for p's partition, or nil.
// Clients with several connections to a broker send one batch in a request, so other requests have no carrier.
func (s *Step) CarrierOf(p *step.Request) *step.Client {
	if !p.Acks0 || len(p.Batches) != 1 || p.Batches[0].Disposition != step.Stamped || s.client.SASLPassthrough.Load() {
		return nil
	}
	other := s.cfg.Clients.Find(s.identity.Carrier(s.taken[0].Partition))
	if other == nil || other == s.client || other.Digest() != s.client.Digest() {
		return nil
	}
	s.conn.Lock()
	defer s.conn.Unlock()
	if s.taken[0].IsHeld() || s.set.IsWanted() { // Set.Hold keeps the order then
		return nil
	}
	return other
}

// MoveTo gives the batch of p to its carrier's writer instead of this connection's, if that one is still at work. It
// reports whether it did. The caller holds the carrier's lock.
func (s *Step) MoveTo(carrier *Step, p *step.Request) bool {
	w := carrier.set.Carrying(s.taken[0].Target, s.client.Topics)
	if w == nil {
		return false
	}
	p.Number = 0 // it has no place among that connection's requests
	part := s.partFor(p, 0)
	carrier.add(w, &part)
	return true
}
