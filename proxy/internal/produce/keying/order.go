package keying

import (
	"github.com/oncegate/oncegate/dedup/keys"
	"github.com/oncegate/oncegate/internal/wire"
	"github.com/oncegate/oncegate/proxy/internal/keyed"
	"github.com/oncegate/oncegate/proxy/internal/produce/step"
)

// awaitOrder waits for the earlier batches on which a batch depends, and returns an error code if it is out of order.
// If the client has a producer id, its earlier batches are settled first. Otherwise some clients would conclude from
// this batch's acknowledgement that the earlier ones are stored, too.
func (s *Step) awaitOrder(i int, kb *keyed.Batch) (code int16, err error) {
	s.readClientSequence(i, kb)
	if kb.Producer.ID >= 0 {
		if err := s.awaitKeyed(func(other *keyed.Batch) bool { return other.Producer == kb.Producer }); err != nil {
			return wire.None, err
		}
	}
	k := s.cfg.Keys
	if kb.HasDeletedRecordKey(k) { // the verdict depends on whether the earlier new values are stored
		if err := s.awaitKeyed((*keyed.Batch).HasValuesAfterTombstone); err != nil {
			return wire.None, err
		}
	}
	order := s.recordOrder(i, kb)
	switch {
	case order == keys.InOrder:
		return wire.None, nil
	case order == keys.OldEpoch:
		return wire.InvalidProducerEpoch, nil
	case order == keys.Stale, !s.store.IsShared():
		return wire.OutOfOrderSequenceNumber, nil
	}
	// The missing batches may have gone through another Oncegate. If the client sends this same batch again, nothing
	// is missing, and the batch is accepted.
	resumed := k.TryResume(kb, uint64(s.client.Link))
	if resumed {
		return wire.None, nil
	}
	return wire.NotEnoughReplicas, nil
}

// recordOrder checks a batch's sequence numbers against the earlier batches of its producer, and records that the
// batch has arrived. It does not wait.
func (s *Step) recordOrder(i int, kb *keyed.Batch) keys.Standing {
	s.readClientSequence(i, kb)
	if kb.Producer.ID < 0 {
		return keys.InOrder
	}
	return s.cfg.Keys.RecordSequence(kb, s.cfg.Clock.Seconds())
}

// recordFailedSequence records the sequence numbers of batch i, which gets an error. So the later batches of its
// producer fail, too.
func (s *Step) recordFailedSequence(i int, rule *keyed.Rule) {
	s.recordOrder(i, &keyed.Batch{Origin: keyed.Origin{Rule: rule}})
}

// readClientSequence copies the client's producer id, epoch and sequence numbers from batch i into kb.
func (s *Step) readClientSequence(i int, kb *keyed.Batch) {
	part := &s.view.Partitions[i]
	h := &part.Batch
	kb.Producer = s.rules.producerOf(part)
	kb.Epoch = h.ProducerEpoch
	kb.BaseSequence = h.BaseSequence
	kb.LastSequence = h.LastSequence()
}

// awaitKeyed waits until the broker has answered the connection's batches with ids that match.
func (s *Step) awaitKeyed(matches func(*keyed.Batch) bool) error {
	for s.hasInFlight(matches) {
		if err := s.pids.AwaitResponse(); err != nil {
			return err
		}
	}
	return nil
}

// hasInFlight reports whether a batch with ids that matches is in flight on this connection.
func (s *Step) hasInFlight(matches func(*keyed.Batch) bool) bool {
	return s.hasQueued(func(p *step.Request, i int) bool {
		return p.Batches[i].Disposition == step.Keyed && matches(p.Stamps[i].Keyed)
	})
}

// hasQueued reports whether a request in flight has a batch that matches.
func (s *Step) hasQueued(matches func(p *step.Request, i int) bool) bool {
	s.conn.Lock()
	defer s.conn.Unlock()
	for n := 0; s.conn.Queued(n) != nil; n++ {
		p := s.conn.Queued(n)
		for i := range p.Batches {
			if matches(p, i) {
				return true
			}
		}
	}
	return false
}
