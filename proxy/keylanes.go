package proxy

import (
	"context"
	"slices"

	"github.com/oncegate/oncegate/dedup/keys"
	"github.com/oncegate/oncegate/dedup/stamp"
	"github.com/oncegate/oncegate/internal/wire"
	"github.com/oncegate/oncegate/proxy/keyed"
	"github.com/oncegate/oncegate/proxy/topics"
	"github.com/oncegate/oncegate/upstream"
)

// reserveSlot finds a new slot for a batch. The slot is used once keys are claimed for it.
func (s *requests) reserveSlot(kb *keyed.Batch, st *stamped) (slot keys.Slot, err error) {
	part := &s.produce.Partitions[kb.Index]
	for again := true; again; again = s.handlesAt != s.topics.Version() {
		s.handlesAt = s.topics.Version()
		*st = stamped{}
		st.Place = stamp.Place{Topic: s.topics.Handle(part.Topic, part.TopicID), Partition: part.Index}
	}
	at := topics.Partition{Topic: st.Place.Topic, Index: part.Index}
	from, err := s.logEndOf(kb.Topic, at)
	if err == nil {
		err = s.haveProducer()
	}
	if err == nil {
		err = s.takeKeyedLane(kb, st, at)
	}
	return keys.Slot{Topic: s.topics.ID(part.Topic, part.TopicID), Partition: part.Index, ProducerID: st.Slot.ProducerID, Epoch: st.Slot.Epoch, First: st.Slot.First, From: from}, err
}

// logEndOf returns an offset that the next batch of a partition can't lie before.
func (s *requests) logEndOf(topic string, at topics.Partition) (from int64, err error) {
	from, known := s.proxy.keys.End(at)
	if known {
		return from, nil
	}
	s.flush()
	if from, err = s.proxy.cfg.Cluster.End(topic, at.Index); err == nil {
		s.proxy.keys.Passed(at, from)
	}
	return from, err
}

// takeKeyedLane finds a lane for a batch with keys. It prefers a free lane, then a parked one that
// can go on, then another producer, and then it waits. takeLane would give up the producers of
// parked lanes.
func (s *requests) takeKeyedLane(kb *keyed.Batch, st *stamped, at topics.Partition) error {
	for {
		parked := 0
		for _, p := range s.producers {
			if _, _, is := p.Parked(at); is {
				parked++
			} else if t, slot, ok := p.Take(at, s.link, s.proxy.seconds(), true); ok {
				st.turn, st.Slot = t, slot
				return nil
			}
		}
		if parked > 0 && s.unpark(kb, at) {
			if err := s.haveProducer(); err != nil {
				return err
			}
			continue
		}
		if parked == mostStamped || s.unstampable.Load() {
			return s.takeLane(st, true)
		}
		err := s.haveProducer() // it gives back those that are spoiled
		switch {
		case err != nil:
		case len(s.producers) < mostStamped:
			if err = s.addProducer(); err == errUnstampable { // the producers that the session has must do
				return s.takeLane(st, true)
			}
		case s.lanesWanted.Swap(true): // otherwise a lane may have become free before anybody knew that one is wanted
			err = s.await(nil, nil)
		}
		if err != nil {
			return err
		}
	}
}

// unpark reads the slot at which a lane is parked. If it is not filled, the producer is given up.
// unpark returns false if the batch has yet to write into all such slots.
func (s *requests) unpark(kb *keyed.Batch, at topics.Partition) bool {
	for _, p := range s.producers {
		slot, from, is := p.Parked(at)
		if !is || slices.ContainsFunc(kb.Unused, func(own keys.Slot) bool { return own.ProducerID == slot.ProducerID }) {
			continue
		}
		s.flush()
		ctx, cancel := context.WithTimeout(s.ctx, s.proxy.cfg.GiveUp)
		_, held, _ := s.errand(kb.Topic, at.Index).Glance(ctx, slot.ProducerID, slot.Epoch, slot.First, from)
		cancel()
		s.noteFilled(at, held)
		if _, _, still := p.Parked(at); still {
			p.Spoil()
		}
		return true
	}
	return false
}

// noteFilled lets the lane go on that is parked at the slot of a batch from the log. If Kafka has no
// idempotence, Oncegate checks the sequences itself, and does not see what others have written.
func (s *requests) noteFilled(at topics.Partition, held []byte) {
	if held == nil || s.proxy.cfg.Dialer.Emulates() {
		return
	}
	h, _ := wire.PeekBatch(held)
	for _, p := range s.producers {
		p.Filled(at, stamp.Slot{ProducerID: h.ProducerID, Epoch: h.ProducerEpoch, First: h.BaseSequence}, h.LastOffsetDelta+1)
	}
}

// errand returns a way to the leader of a partition, beside the session's own connection.
func (s *session) errand(topic string, index int32) upstream.Errand {
	return s.proxy.keys.Errands.To(s.proxy.cfg.Cluster, topic, index)
}
