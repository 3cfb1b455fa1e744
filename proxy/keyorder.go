package proxy

import (
	"github.com/oncegate/oncegate/dedup"
	"github.com/oncegate/oncegate/dedup/keys"
	"github.com/oncegate/oncegate/proxy/keyed"
)

// inOrder returns an error code for a batch that is out of order. If the client has a producer
// id, its earlier batches are settled first. A success for a later batch would tell
// some clients that the earlier ones are stored, too.
func (s *requests) inOrder(i int, kb *keyed.Batch) (code int16, err error) {
	s.readStamp(i, kb)
	if kb.Producer.ID >= 0 {
		if err := s.awaitKeyed(func(other *keyed.Batch) bool { return other.Producer == kb.Producer }); err != nil {
			return codeNone, err
		}
	}
	k := s.proxy.keys
	switch standing := s.checkOrder(i, kb); {
	case standing == keys.InOrder:
		return codeNone, nil
	case standing == keys.OldEpoch:
		return dedup.CodeInvalidProducerEpoch, nil
	case standing == keys.Stale, k.Store == nil:
		return dedup.CodeOutOfOrderSequence, nil
	}
	// The missing batches may have gone through another Oncegate. The client's retry will tell.
	if k.Resumes(kb, uint64(s.link)) {
		return codeNone, nil
	}
	return codeNotEnoughReplicas, nil
}

// checkOrder returns how a batch stands to those before it. It does not wait.
func (s *requests) checkOrder(i int, kb *keyed.Batch) keys.Standing {
	s.readStamp(i, kb)
	if kb.Producer.ID < 0 {
		return keys.InOrder
	}
	return s.proxy.keys.Check(kb, s.proxy.seconds())
}

// readStamp reads the client's own stamp from batch i.
func (s *requests) readStamp(i int, kb *keyed.Batch) {
	part := &s.produce.Partitions[i]
	h := &part.Batch
	kb.Producer = keys.Producer{Topic: s.topics.Handle(part.Topic, part.TopicID), Partition: part.Index, ID: h.ProducerID}
	kb.Epoch, kb.First, kb.Last = h.ProducerEpoch, h.BaseSequence, h.LastSequence()
}

// awaitKeyed waits until the broker has answered those of the session's batches with keys that match.
func (s *requests) awaitKeyed(matches func(*keyed.Batch) bool) error {
	for s.hasInFlight(matches) {
		if !s.lanesWanted.Swap(true) {
			continue // it may have been settled before anybody knew that somebody waits
		}
		if err := s.await(nil, nil); err != nil {
			return err
		}
	}
	return nil
}

// hasInFlight reports whether a batch that matches awaits its answer in this session.
func (s *session) hasInFlight(matches func(*keyed.Batch) bool) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	for i := range s.pending.size {
		p := s.pending.at(i)
		for j := range p.stamps {
			if kb := p.stamps[j].keyed; kb != nil && p.batches[j].fate == fateKeyed && matches(kb) {
				return true
			}
		}
	}
	return false
}
