package keying

import (
	"context"
	"slices"

	"github.com/oncegate/oncegate/dedup/keys"
	"github.com/oncegate/oncegate/dedup/stamp"
	"github.com/oncegate/oncegate/internal/resolver"
	"github.com/oncegate/oncegate/internal/wire"
	"github.com/oncegate/oncegate/proxy/internal/keyed"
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
		err = s.pids.ReserveSlot(st, func() bool { return s.unpark(kb, at) })
	}
	return keys.Slot{Topic: s.client.Topics.ID(part.Topic, part.TopicID), Partition: part.Index, ProducerID: st.Slot.ProducerID, Epoch: st.Slot.Epoch, First: st.Slot.First, From: from}, err
}

// unpark reads the slot at which one sequence counter is parked, since nobody knows whether that slot is filled. If it
// is not, unpark retires the producer id.
// It returns false if it has read no slot, because this batch has claimed ids in each of them.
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
