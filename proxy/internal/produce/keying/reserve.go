package keying

import (
	"context"
	"slices"

	"github.com/oncegate/oncegate/dedup/keys"
	"github.com/oncegate/oncegate/dedup/stamp"
	"github.com/oncegate/oncegate/internal/resolver"
	"github.com/oncegate/oncegate/internal/wire"
	"github.com/oncegate/oncegate/proxy/internal/keyed"
	"github.com/oncegate/oncegate/proxy/internal/produce/ask"
	"github.com/oncegate/oncegate/proxy/internal/produce/producerids"
	"github.com/oncegate/oncegate/proxy/internal/produce/step"
	"github.com/oncegate/oncegate/proxy/internal/resolve"
	"github.com/oncegate/oncegate/proxy/internal/topics"
)

// reserveSlot reserves a new slot for a batch, under one of Oncegate's producer ids. The slot is used up once ids
// are claimed for it.
func (s *Step) reserveSlot(kb *keyed.Batch, st *step.Stamp) (slot keys.Slot, err error) {
	part := &s.view.Partitions[kb.Index]
	for { // repeat if the table of topics changes meanwhile
		s.pids.HandlesAt = s.client.Topics.Version()
		st.Place.Topic = s.client.Topics.Handle(part.Topic, part.TopicID)
		st.Place.Partition = part.Index
		if s.pids.HandlesAt == s.client.Topics.Version() {
			break
		}
	}
	at := topics.Partition{Topic: st.Place.Topic, Index: part.Index}
	from, err := s.logEndOf(kb.Topic, at)
	if err == nil {
		err = s.pids.Ensure()
	}
	if err == nil {
		err = s.reserveSequence(kb, st, at)
	}
	return keys.Slot{Topic: s.client.Topics.ID(part.Topic, part.TopicID), Partition: part.Index, ProducerID: st.Slot.ProducerID, Epoch: st.Slot.Epoch, First: st.Slot.First, From: from}, err
}

// reserveSequence reserves the next sequence numbers of one of the connection's producers. A producer's sequence
// counter for a partition is parked while nobody knows whether its last slot is filled.
//
// It prefers a free counter, then a parked one whose slot is found to be filled, then a new producer. Otherwise it
// waits. It avoids Producers.ReserveSlot, which would retire the producer ids of parked counters.
func (s *Step) reserveSequence(kb *keyed.Batch, st *step.Stamp, at topics.Partition) error {
	for {
		parked := 0
		for _, producer := range s.pids.All() {
			if _, _, isParked := producer.Parked(at); isParked {
				parked++
				continue
			}
			reservation, slot, ok := producer.Reserve(at, s.client.Link, s.cfg.Clock.Seconds(), true)
			if ok {
				st.Reservation = reservation
				st.Slot = slot
				return nil
			}
		}
		if parked > 0 {
			hasRead := s.unpark(kb, at)
			if hasRead {
				if err := s.pids.Ensure(); err != nil {
					return err
				}
				continue
			}
		}
		if parked >= producerids.MaxInFlight || s.ask.Unstampable() {
			return s.pids.ReserveSlot(st, true)
		}
		err := s.pids.Ensure() // Ensure gives back the retired producer ids
		switch {
		case err != nil:
		case len(s.pids.All()) < producerids.MaxInFlight:
			err = s.pids.Add()
			if err == ask.ErrUnstampable { // the connection's present producers have to be enough
				return s.pids.ReserveSlot(st, true)
			}
		default:
			err = s.pids.AwaitResponse()
		}
		if err != nil {
			return err
		}
	}
}

// unpark reads the slot at which one sequence counter is parked. If the slot is not filled, it retires the producer
// id. It returns false if it has read no slot, because this batch has claimed ids in each of them.
func (s *Step) unpark(kb *keyed.Batch, at topics.Partition) (hasRead bool) {
	for _, producer := range s.pids.All() {
		slot, from, isParked := producer.Parked(at)
		if !isParked || slices.ContainsFunc(kb.UnusedSlots, func(own keys.Slot) bool { return own.ProducerID == slot.ProducerID }) {
			continue
		}
		s.conn.Flush()
		ctx, cancel := context.WithTimeout(s.client.Ctx, s.cfg.GiveUp)
		parked := keys.Slot{Partition: at.Index, ProducerID: slot.ProducerID, Epoch: slot.Epoch, First: slot.First, From: from}
		res := resolve.Run(ctx, s.jobFor(kb, parked, resolver.ReadOpen))
		cancel()
		s.noteFilled(at, res.Held)
		if _, _, isParked := producer.Parked(at); isParked {
			producer.Retire()
		}
		return true
	}
	return false
}

// noteFilled unparks the sequence counter that waits at the slot of logged, which is a batch in the log. It does
// nothing if Kafka has no idempotence. Oncegate then checks the sequence numbers itself, and does not see what
// others have written.
func (s *Step) noteFilled(at topics.Partition, logged []byte) {
	if logged == nil || s.cfg.Dialer.Emulates() {
		return
	}
	h, _ := wire.PeekBatch(logged)
	for _, producer := range s.pids.All() {
		producer.Filled(at, stamp.Slot{ProducerID: h.ProducerID, Epoch: h.ProducerEpoch, First: h.BaseSequence}, h.LastOffsetDelta+1)
	}
}
