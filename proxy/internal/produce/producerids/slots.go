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

// maxRaisedLimit is the highest limit that Widen sets. Some services allow a cluster only 250 producer ids.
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

// ReserveSlot reserves a slot for a batch, under one of the connection's producer ids. It waits while too many
// batches of that partition are in flight. hasIDs is only for the status page.
func (s *Producers) ReserveSlot(st *step.Stamp, hasIDs bool) error {
	at := topics.Partition{Topic: st.Place.Topic, Index: st.Place.Partition}
	for {
		for range s.all {
			s.next %= len(s.all)
			reservation, slot, ok := s.all[s.next].Reserve(at, s.client.Link, s.cfg.Clock.Seconds(), hasIDs)
			if ok {
				st.Reservation, st.Slot = reservation, slot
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
			// There are no more producer ids, so the batch waits for one of the session's.
		}
		if err := s.AwaitResponse(); err != nil {
			return err
		}
	}
}

// AwaitResponse waits until the broker has answered a batch. It may return earlier, so the caller must check
// its condition again.
func (s *Producers) AwaitResponse() error {
	wasAwaiting := s.awaiting.Swap(true)
	if !wasAwaiting {
		return nil // the response may have come before the flag was set, and then nobody would wake this goroutine
	}
	return s.conn.Wait(nil, nil)
}

// Awaits reports whether AwaitResponse waits, or is about to.
func (s *Producers) Awaits() bool { return s.awaiting.Load() }

// NoteResponse wakes AwaitResponse. The goroutine that reads the responses calls it.
func (s *Producers) NoteResponse() {
	if s.awaiting.Load() && s.awaiting.CompareAndSwap(true, false) {
		s.conn.Wake()
	}
}
