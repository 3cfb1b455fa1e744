package keying

import (
	"time"

	"github.com/IBM/sarama"

	"github.com/oncegate/oncegate/dedup/keys"
	"github.com/oncegate/oncegate/dedup/stamp"
	"github.com/oncegate/oncegate/internal/produceerr"
	"github.com/oncegate/oncegate/internal/wire"
	"github.com/oncegate/oncegate/proxy/internal/keyed"
	"github.com/oncegate/oncegate/proxy/internal/produce/ask"
	"github.com/oncegate/oncegate/proxy/internal/produce/passthrough"
	"github.com/oncegate/oncegate/proxy/internal/produce/step"
)

// storeBatch decides on a batch. It answers the batch, or stamps it for the broker, or leaves it to the later steps.
// If only some of its records have to be sent, it returns a batch of those.
//
// Each round of the loop is a turn. In a turn, the core gives a verdict, which names at most one slot. Nearly all
// batches need one turn: all their ids are stored already, or the new records go into one slot with the client's
// request. But some ids may be pending in an older slot, and nobody knows yet whether they are stored. Their records
// must go into that same slot, so that the broker recognises a second copy.
//
// The usual retry has all records of that slot and no other new ones, and goes to the same partition. It needs one turn,
// too: the client's request goes into the older slot. Otherwise Oncegate writes the records there with a request of its
// own, finds out what the slot holds, and asks the core again. The last turn handles the remaining records.
// A turn also starts again if the core needs more information for its verdict.
func (s *Step) storeBatch(p *step.Request, kb *keyed.Batch) (rest []byte, err error) {
	k := s.cfg.Keys
	part := &s.view.Partitions[kb.Index]
	deadline := time.Now().Add(s.cfg.GiveUp)
	var (
		isVerified   bool        // verifyTopic has confirmed the topic
		writtenCount int         // how many records earlier turns have written into the batch's new slots
		checked      []keys.Slot // see checkPendingConflicts
		fallback     passthrough.Fallback
		deadLetters  letterState
	)
	for {
		// Reserve a new slot, and look up the ids.
		if !kb.LookedUp {
			err := s.lookUpAgain(p, kb)
			if err == ask.ErrUnstampable {
				s.report.skipRule(part, ruleNeedsProducerIDs)
				k.ForgetProducer(kb.Producer) // the broker checks the client's sequence numbers
				return nil, nil
			}
			if err != nil {
				return nil, err
			}
		}

		// Get a verdict. The topic must be verified, unless the client's request writes all records.
		s.beginTurn(kb)
		hasVerdict := false
		if !isVerified {
			hasVerdict = k.SubmitIfNoneStored(kb, s.mayBeForgotten)
		}
		if !isVerified && (!hasVerdict || !isLastTurn(kb, part.Index, p.Acks0)) {
			isVerified, err = s.verifyTopic(kb)
			if !isVerified && hasVerdict {
				releaseUnusedSlot(kb, &p.Stamps[kb.Index])
				s.store.Withdraw(kb)
			}
			if err != nil {
				return nil, err
			}
			if !isVerified {
				kb, err = s.reopenBatch(p, kb)
				if kb == nil || err != nil {
					return nil, err
				}
				continue
			}
		}
		if !hasVerdict {
			kb.Verdict = k.Submit(kb, s.mayBeForgotten)
		}
		wasSplit := s.splitIfNeeded(p, kb)
		if wasSplit {
			return nil, nil
		}

		// Get the information that the core needs for its verdict.
		switch kb.Missing {
		case keys.LacksState:
			if err := s.readState(kb, deadline); err != nil {
				return nil, err
			}
			continue
		case keys.LacksSlot: // the client's producer id can't be used
			kb.ReusesProducerID = false
			kb.LookedUp = false
			continue
		}

		// Reject conflicts, but first check that the other content is really stored.
		if kb.Verdict.Refusal != nil {
			needsVerdict, err := s.checkPendingConflicts(kb, &checked, deadline)
			if err != nil {
				return nil, err
			}
			if needsVerdict {
				continue
			}
			s.rejectConflicts(p, kb)
			return nil, nil
		}

		s.report.noticeSequenceLag(kb)
		releaseUnusedSlot(kb, &p.Stamps[kb.Index])

		// In the last turn, answer the batch or send it with the client's request.
		if isLastTurn(kb, part.Index, p.Acks0) {
			if err := s.writeLetters(p, kb, &deadLetters); err != nil {
				return nil, err
			}
			return s.finishLastTurn(p, kb, writtenCount)
		}

		// In an earlier turn, fill the verdict's slot with a separate request.
		if wouldOvertakeRecordWithoutID(kb) { // a duplicate is better than a wrong last value
			abandoned := s.store.Abandon(kb)
			s.cfg.Stats.KeysUnchecked.Add(uint64(abandoned))
			k.NoteUnresolved(kb, s.view.RecordsOf(kb.Index))
			kb.LookedUp = kb.CanSkipLookup()
			continue
		}
		if err := s.writeLetters(p, kb, &deadLetters); err != nil {
			return nil, err
		}
		refusal, err := s.fillSlot(kb, &fallback, deadline)
		if err != nil {
			return nil, err
		}
		if refusal != nil {
			return nil, passOnRefusal(&p.Batches[kb.Index], *refusal, kb.Verdict.Claim.Slot.Partition == part.Index)
		}
		s.report.countTurn(kb)
		s.noteSurelyStored(kb, &deadLetters)
		if s.wroteNewSlot(kb) {
			writtenCount += len(kb.Verdict.Write)
		}
		s.store.EndTurn(kb, fallback.NeedsLookup)
	}
}

// beginTurn prepares a batch for its next verdict.
func (s *Step) beginTurn(kb *keyed.Batch) {
	s.markReplays(kb)
	s.store.BeginTurn(kb)
	if kb.ReusesProducerID && len(kb.Parts) > 1 {
		kb.JoinedBytes = s.view.RecordsOf(kb.Index)
	}
}

// verifyTopic reports whether a batch's topic still has the same topic id. It fails if the user may not write there.
// It asks the broker once for each request and topic.
//
// A batch that has only repeats never reaches a broker. So nobody else would notice that the topic was deleted and
// created again, or that the user may not write. And records for an old slot would go into the new topic twice: first
// into that slot, and then as new records.
//
// The response comes after those to the connection's earlier batches. So no separate write can overtake them.
func (s *Step) verifyTopic(kb *keyed.Batch) (isSame bool, err error) {
	if err := s.ask.Verify(kb.Index); err != nil {
		return false, err
	}
	return s.client.Topics.ID([]byte(kb.Topic), [16]byte{}) == kb.TopicID, nil
}

// reopenBatch reads a batch again after its topic was created again. It returns nil if the batch needs no slot now.
func (s *Step) reopenBatch(p *step.Request, old *keyed.Batch) (*keyed.Batch, error) {
	p.Stamps[old.Index].ReleaseSlot()
	if s.view.Partitions[old.Index].TopicID == old.TopicID { // the client means the old topic; the broker will refuse that
		return nil, nil
	}
	kb, err := s.openBatch(p, old.Index, old.Topic, old.Rule)
	if kb == nil || err != nil {
		return nil, err
	}
	return s.acks0.attemptsOn(kb.Index).resume(s.store, kb), nil
}

// isLastTurn reports whether a batch's verdict needs no write, or only one that the client's request can make.
func isLastTurn(kb *keyed.Batch, partition int32, isAcks0 bool) bool {
	v := &kb.Verdict
	if v.Claim == nil {
		return true
	}
	if !v.Last || v.Claim.Slot.Partition != partition {
		return false
	}
	// With acks=0, an older slot is filled at its leader, since the client may not know that the leader has moved.
	return !isAcks0 || v.Claim.Slot == kb.NewSlot
}

// wroteNewSlot reports whether the slot of a batch's verdict was reserved for this batch, in this attempt or an earlier one.
func (s *Step) wroteNewSlot(kb *keyed.Batch) bool {
	c := kb.Verdict.Claim
	return c == kb.NewClaim || c.Slot == kb.NewSlot || s.acks0.attemptsOn(kb.Index).mayHaveFilled(c.Slot)
}

// passOnRefusal gives the client the error with which a leader has refused a write into a slot. A retriable error of
// another partition would mislead the client, so passOnRefusal returns it instead.
func passOnRefusal(b *step.Batch, refusal wire.PartitionResponse, isSamePartition bool) error {
	switch {
	case isSamePartition:
	case produceerr.OfCode(refusal.ErrorCode).Final(): // no partition would take the records
		refusal.LogStartOffset = step.UnknownOffset // it belongs to the other partition
	default:
		return sarama.KError(refusal.ErrorCode)
	}
	b.RespondLocally(refusal)
	return nil
}

// finishLastTurn answers a batch, or sends it with the client's request, as its last verdict says. writtenCount is
// how many of its records earlier turns have written into new slots.
func (s *Step) finishLastTurn(p *step.Request, kb *keyed.Batch, writtenCount int) (rest []byte, err error) {
	if kb.Verdict.Claim != nil {
		return s.sendKeyed(p, kb)
	}
	s.cfg.Keys.NoteClientSuccess(kb)
	s.report.countAcknowledged(kb)
	s.report.countSkipped(kb, max(0, len(kb.Records)-writtenCount))
	b := &p.Batches[kb.Index]
	b.Written = writtenCount > 0
	resp := step.Failure(wire.None)
	resp.BaseOffset = kb.Verdict.Offset(b.Partition, step.UnknownOffset)
	b.RespondLocally(resp)
	s.setPartOutcomes(p, kb, resp.BaseOffset, step.UnknownOffset)
	return nil, nil
}

// releaseUnusedSlot gives up the reservation of a batch's NewSlot if the client's request won't use it. If ids are
// pending in the slot, it is parked. Otherwise it is freed.
func releaseUnusedSlot(kb *keyed.Batch, st *step.Stamp) {
	v := &kb.Verdict
	switch {
	case v.Claim == nil: // nothing has to be written
		st.ReleaseSlot()
	case v.Claim.Slot == kb.NewSlot && !v.Last: // a separate request fills it
		st.Keyed = kb // ReleaseSlot then parks the slot, so that no other records get it
		st.ReleaseSlot()
	case v.Claim.Slot != kb.NewSlot && (v.Last || !kb.Claimed):
		// This turn writes into an older slot. NewSlot stays reserved only if the shared store has claimed ids
		// for it, and a later turn can write them.
		st.ReleaseSlot()
	}
}

// sendKeyed stamps the records that have to be written with the slot of their claim. They go to the broker with the
// client's request. If some records are skipped, it returns a batch of the others.
func (s *Step) sendKeyed(p *step.Request, kb *keyed.Batch) (rest []byte, err error) {
	v, st := &kb.Verdict, &p.Stamps[kb.Index]
	st.Keyed = kb
	toWrite := s.view.RecordsOf(kb.Index)
	if skipped := len(kb.Records) - len(v.Write); skipped > 0 {
		toWrite, err = kb.ToWrite(toWrite)
		if err != nil {
			return nil, err
		}
		rest = toWrite
		s.report.countSkipped(kb, skipped)
		s.report.countPartlySkipped(kb)
	}
	slot := v.Claim.Slot
	st.Slot = stamp.Slot{ProducerID: slot.ProducerID, Epoch: slot.Epoch, First: slot.First}
	st.WriteStamp(toWrite, int32(len(v.Write)))
	kb.UseSlot(slot)
	s.cfg.Keys.NoteSending(kb)
	p.Batches[kb.Index].Disposition = step.Keyed
	return rest, nil
}
