package producerids

import (
	"github.com/IBM/sarama"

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

// ReserveSlot reserves a slot for a batch, under one of the connection's producer ids. It prefers a free sequence
// counter, then a parked one whose slot is found to be filled, then a new producer. Otherwise it waits. It fails
// if the leader moves meanwhile.
//
// unpark reads the slot of one parked counter, and returns false if it can't. It is nil for a batch without ids. Such a
// batch retires the producers of parked counters.
func (s *Producers) ReserveSlot(st *step.Stamp, unpark func() (hasRead bool)) error {
	hasIDs := unpark != nil
	at := topics.Partition{Topic: st.Place.Topic, Index: st.Place.Partition}
	for {
		if s.ask.HasJustMoved(at) {
			return sarama.ErrNotLeaderForPartition
		}
		isReserved, parked := s.reserveFree(st, at, hasIDs, unpark != nil)
		if isReserved {
			return nil
		}
		hasRead := parked > 0 && unpark()
		s.releaseUnsuited()
		if hasRead {
			continue
		}
		if len(s.all) == 0 || len(s.all) < s.Limit() && !s.ask.Unstampable() {
			err := s.add()
			if err == nil {
				continue
			}
			if err != ask.ErrUnstampable || len(s.all) == 0 {
				return err
			}
			// There are no more producer ids, so the session's have to be enough.
		}
		if parked >= len(s.all) { // no response would free a counter
			unpark = nil
			continue
		}
		if err := s.AwaitResponse(); err != nil {
			return err
		}
	}
}

// reserveFree reserves a slot if a producer has a free counter for the batch's partition. If sparesParked is set, it
// counts the parked counters instead of retiring their producers.
func (s *Producers) reserveFree(st *step.Stamp, at topics.Partition, hasIDs, sparesParked bool) (isReserved bool, parked int) {
	for n := range s.all {
		index := (s.next + n) % len(s.all)
		if sparesParked {
			if _, _, isParked := s.all[index].Parked(at); isParked {
				parked++
				continue
			}
		}
		reservation, slot, ok := s.all[index].Reserve(at, s.client.Link, s.cfg.Clock.Seconds(), hasIDs)
		if ok {
			st.Reservation, st.Slot, s.next = reservation, slot, index
			return true, 0
		}
	}
	return false, parked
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
