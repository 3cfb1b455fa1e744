package producerids

import (
	"github.com/oncegate/oncegate/dedup"
	"github.com/oncegate/oncegate/proxy/internal/produce/ask"
	"github.com/oncegate/oncegate/proxy/internal/produce/step"
	"github.com/oncegate/oncegate/proxy/internal/topics"
)

// MaxInFlight is how many batches without a producer id may be in flight for one
// partition of a session, unless Widen is called.
const MaxInFlight = dedup.MaxInFlight

// maxRaisedLimit is the limit of Widen. Some services allow a cluster only 250 producer ids.
const maxRaisedLimit = 4 * MaxInFlight

// Limit returns how many batches may be in flight for one partition.
func (s *Producers) Limit() int { return max(MaxInFlight, s.raisedLimit) }

// Widen doubles the limit if it is reached. It is for a client whose batches are too large to be joined.
func (s *Producers) Widen() {
	if limit := s.Limit(); len(s.all) >= limit && limit < maxRaisedLimit {
		s.raisedLimit = 2 * limit
		s.leaseAhead(s.view.Header.Version)
	}
}

// ReserveSlot finds a lane for a batch. It waits while too many batches for the same partition are
// in flight.
func (s *Producers) ReserveSlot(st *step.Stamp, hasKeys bool) error {
	at := topics.Partition{Topic: st.Place.Topic, Index: st.Place.Partition}
	for {
		for range s.all {
			s.next %= len(s.all)
			if t, slot, ok := s.all[s.next].Reserve(at, s.client.Link, s.cfg.Clock.Seconds(), hasKeys); ok {
				st.Reservation, st.Slot = t, slot
				return nil
			}
			s.next++
		}
		if err := s.Ensure(); err != nil {
			return err
		}
		if len(s.all) < s.Limit() && !s.ask.Unstampable() {
			err := s.Add()
			if err == nil {
				continue
			}
			if err != ask.ErrUnstampable {
				return err
			}
			// The producers that the session has must do.
		}
		if err := s.AwaitResponse(); err != nil {
			return err
		}
	}
}

// AwaitResponse waits until the broker has answered a batch. It may return sooner, so the caller has to
// look again at what it waits for.
func (s *Producers) AwaitResponse() error {
	if !s.awaiting.Swap(true) {
		return nil // the answer may have come before anybody knew that it is wanted
	}
	return s.conn.Wait(nil, nil)
}

// Awaits reports whether AwaitResponse waits, or is about to.
func (s *Producers) Awaits() bool { return s.awaiting.Load() }

// NoteResponse ends AwaitResponse. It is for the goroutine that reads the answers.
func (s *Producers) NoteResponse() {
	if s.awaiting.Load() && s.awaiting.CompareAndSwap(true, false) {
		s.conn.Wake()
	}
}
