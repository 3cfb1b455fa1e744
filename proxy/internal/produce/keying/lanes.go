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

// reserveSlot finds a new slot for a batch. The slot is used once keys are claimed for it.
func (s *Step) reserveSlot(kb *keyed.Batch, st *step.Stamp) (slot keys.Slot, err error) {
	part := &s.view.Partitions[kb.Index]
	for again := true; again; again = s.pids.HandlesAt != s.client.Topics.Version() {
		s.pids.HandlesAt = s.client.Topics.Version()
		st.Place.Topic, st.Place.Partition = s.client.Topics.Handle(part.Topic, part.TopicID), part.Index
	}
	at := topics.Partition{Topic: st.Place.Topic, Index: part.Index}
	from, err := s.logEndOf(kb.Topic, at)
	if err == nil {
		err = s.pids.Ensure()
	}
	if err == nil {
		err = s.takeKeyedLane(kb, st, at)
	}
	return keys.Slot{Topic: s.client.Topics.ID(part.Topic, part.TopicID), Partition: part.Index, ProducerID: st.Slot.ProducerID, Epoch: st.Slot.Epoch, First: st.Slot.First, From: from}, err
}

// takeKeyedLane finds a lane for a batch with keys. It prefers a free lane, then a parked one that
// can go on, then another producer, and then it waits. ReserveSlot would give up the producers of
// parked lanes.
func (s *Step) takeKeyedLane(kb *keyed.Batch, st *step.Stamp, at topics.Partition) error {
	for {
		parked := 0
		for _, p := range s.pids.All() {
			if _, _, is := p.Parked(at); is {
				parked++
			} else if t, slot, ok := p.Reserve(at, s.client.Link, s.cfg.Clock.Seconds(), true); ok {
				st.Reservation, st.Slot = t, slot
				return nil
			}
		}
		if parked > 0 && s.unpark(kb, at) {
			if err := s.pids.Ensure(); err != nil {
				return err
			}
			continue
		}
		if parked >= producerids.MaxInFlight || s.ask.Unstampable() {
			return s.pids.ReserveSlot(st, true)
		}
		err := s.pids.Ensure() // it gives back those that are spoiled
		switch {
		case err != nil:
		case len(s.pids.All()) < producerids.MaxInFlight:
			if err = s.pids.Add(); err == ask.ErrUnstampable { // the producers that the session has must do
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

// unpark reads the slot at which a lane is parked. If it is not filled, the producer is given up.
// unpark returns false if the batch has yet to write into all such slots.
func (s *Step) unpark(kb *keyed.Batch, at topics.Partition) bool {
	for _, p := range s.pids.All() {
		slot, from, is := p.Parked(at)
		if !is || slices.ContainsFunc(kb.UnusedSlots, func(own keys.Slot) bool { return own.ProducerID == slot.ProducerID }) {
			continue
		}
		s.conn.Flush()
		ctx, cancel := context.WithTimeout(s.client.Ctx, s.cfg.GiveUp)
		parked := keys.Slot{Partition: at.Index, ProducerID: slot.ProducerID, Epoch: slot.Epoch, First: slot.First, From: from}
		res := resolve.Run(ctx, s.jobFor(kb, parked, resolver.ReadOpen))
		cancel()
		s.noteFilled(at, res.Held)
		if _, _, still := p.Parked(at); still {
			p.Retire()
		}
		return true
	}
	return false
}

// noteFilled lets the lane go on that is parked at the slot of a batch from the log. If Kafka has no
// idempotence, Oncegate checks the sequences itself, and does not see what others have written.
func (s *Step) noteFilled(at topics.Partition, held []byte) {
	if held == nil || s.cfg.Dialer.Emulates() {
		return
	}
	h, _ := wire.PeekBatch(held)
	for _, p := range s.pids.All() {
		p.Filled(at, stamp.Slot{ProducerID: h.ProducerID, Epoch: h.ProducerEpoch, First: h.BaseSequence}, h.LastOffsetDelta+1)
	}
}
