package stamping

import (
	"slices"

	"github.com/oncegate/oncegate/dedup/stamp"
	"github.com/oncegate/oncegate/internal/kafka/wire"
	"github.com/oncegate/oncegate/proxy/step"
)

// Requests are still read after their client has closed the connection, since Kafka alone might store them. Nobody gets
// their responses. So a retry among them spends no receipt, and is simply dropped. New records are forwarded if that
// keeps their order, since their program may have exited, and would never send them again.

// mayDrop reports whether a retry need not be sent, since its client has closed the connection. But the later batches
// of that connection are forwarded, and must not overtake a first attempt that has stored nothing. So the retry of
// such an attempt goes on, unless another connection has overtaken it.
func (s *Step) mayDrop(p *step.Request, r *retry) bool {
	if !r.fillsGap {
		return s.client.Disconnected.Load()
	}
	return s.isOvertaken(p)
}

// drop carries out a Drop verdict with its claims. If isDecided is false, the batch has to be submitted again.
func (s *Step) drop(p *step.Request, r *retry, claims []stamp.Claim) (isDecided bool, err error) {
	s.clearOwn(claims)
	states := s.cfg.Receipts.StatesOf(copiesOf(claims))
	areStored := !slices.ContainsFunc(states, func(state stamp.State) bool { return state != stamp.Stored })
	switch {
	case len(states) == 0:
		p.Stamps[r.index].Records = r.digests
	case !r.fillsGap && slices.Contains(states, stamp.Unknown):
		r.fillsGap = true
		return false, nil
	case countNew(claims) > 0 && areStored: // otherwise the new records might overtake the retried ones
		r.rest, err = s.shorten(p, r.index, claims, r.digests)
	default:
		p.Batches[r.index].RespondLocally(step.Failure(wire.RequestTimedOut))
	}
	return true, err
}

// noteOpened is called for each new open copy of this connection. The caller holds the connection's lock.
func (s *Step) noteOpened(c *stamp.Copy) {
	if !s.client.MissesRecorded.Load() {
		return
	}
	if s.openedByDisconnect == nil {
		s.openedByDisconnect = make(map[*stamp.Copy]bool)
	}
	s.openedByDisconnect[c] = true
}

// clearOwn marks records as new if their copy is open because this connection has ended. They came over this
// connection, and so were sent before that. They can't be the copy's retry.
func (s *Step) clearOwn(claims []stamp.Claim) {
	s.conn.Lock()
	defer s.conn.Unlock()
	for i, c := range claims {
		if s.openedByDisconnect[c.Copy] {
			claims[i] = stamp.Claim{}
		}
	}
}
