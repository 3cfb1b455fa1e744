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

// storeBatch decides on a batch. If only some of its records have to be written, it returns a
// batch of them. If it leaves the batch as it is, others decide on it.
func (s *Step) storeBatch(p *step.Request, kb *keyed.Batch) (rest []byte, err error) {
	k, part, b, st, topic := s.cfg.Keys, &s.view.Partitions[kb.Index], &p.Batches[kb.Index], &p.Stamps[kb.Index], kb.Topic
	deadline := time.Now().Add(s.cfg.GiveUp)
	written := 0 // records that went into new slots, and were read back
	g := gate{s: s, p: p}
	var detour passthrough.Detour
	var dead letters
	for sure := false; ; {
		if !kb.LookedUp {
			err := s.look(p, kb)
			if err == ask.ErrUnstampable {
				s.skipKeys(part, keysNeedProducerIDs)
				k.ForgetProducer(kb.Producer) // the broker checks the client's own sequences
				return nil, nil
			}
			if err != nil {
				return nil, err
			}
		}
		s.markReplays(kb)
		s.store.BeginTurn(kb)
		if kb.ReusesClientID && len(kb.Parts) > 1 {
			kb.JoinedBytes = s.view.RecordsOf(kb.Index)
		}
		if !sure && !k.SubmitIfAllNew(kb, s.isForgotten) {
			// A batch of nothing but known records never reaches a broker. So nobody else would
			// notice that the topic was deleted and created again, or that the user may not write.
			if err := verify(s, kb); err != nil {
				return nil, err
			}
			switch now := s.client.Topics.ID([]byte(topic), [16]byte{}); {
			case now == kb.TopicID:
				sure = true
			case part.TopicID == kb.TopicID: // the client means the old topic, and the broker will tell it
				st.ReleaseSlot()
				return nil, nil
			default:
				st.ReleaseSlot()
				if kb, err = s.openBatch(p, kb.Index, topic, kb.Rule); kb == nil || err != nil {
					return nil, err
				}
				kb = s.attemptsOn(kb.Index).resume(s.store, kb)
				continue
			}
		}
		if sure {
			kb.Verdict = k.Submit(kb, s.isForgotten)
		}
		if s.Groups().takesBack(p, kb) {
			return nil, nil
		}
		switch kb.Missing {
		case keys.LacksState:
			if err := s.recall(kb, deadline); err != nil {
				return nil, err
			}
			continue
		case keys.LacksSlot:
			kb.ReusesClientID, kb.LookedUp = false, false
			continue
		}
		if kb.Verdict.Refusal != nil {
			if again, err := g.checkRivals(kb, deadline); err != nil {
				return nil, err
			} else if again {
				continue
			}
			g.rejectConflicts(kb)
			return nil, nil
		}
		s.noteLoan(kb)
		v := &kb.Verdict
		leaveSlot(kb, st)
		// With acks=0, an old slot is filled at its leader: the client may not know that it has moved.
		if v.Claim == nil || v.Last && v.Claim.Slot.Partition == part.Index && (!p.Acks0 || v.Claim.Slot == kb.NewSlot) {
			if err := dead.hold(s, p, kb, written); err != nil {
				return nil, err
			}
			return s.carryOut(p, kb, written)
		}
		if overtakes(kb) { // a duplicate is better than a wrong last value
			s.cfg.Stats.KeysUnchecked.Add(uint64(s.store.Abandon(kb)))
			kb.LookedUp = kb.HasPendingWork()
			continue
		}
		if err := dead.beforeTurn(s, p, kb); err != nil {
			return nil, err
		}
		switch refusal, err := s.fillSlot(kb, &detour, deadline); {
		case err != nil:
			return nil, err
		case refusal == nil:
		case v.Claim.Slot.Partition == part.Index:
			b.RespondLocally(*refusal)
			return nil, nil
		case produceerr.OfCode(refusal.ErrorCode).Final(): // no partition would take the records
			refusal.LogStartOffset = step.UnknownOffset // it is that of another partition
			b.RespondLocally(*refusal)
			return nil, nil
		default:
			return nil, sarama.KError(refusal.ErrorCode)
		}
		counting{s}.countTurn(kb)
		dead.afterTurn(s, kb)
		if v.Claim == kb.NewClaim || v.Claim.Slot == kb.NewSlot || s.attemptsOn(kb.Index).mayHaveFilled(v.Claim.Slot) {
			written += len(v.Write)
		}
		s.store.EndTurn(kb, detour.Stale)
	}
}

// carryOut answers a batch, or makes it a part of the request, as its final verdict says. written is how many of its
// records earlier turns have put into new slots.
func (s *Step) carryOut(p *step.Request, kb *keyed.Batch, written int) (rest []byte, err error) {
	if kb.Verdict.Claim != nil {
		return s.sendKeyed(p, kb)
	}
	s.cfg.Keys.NoteStored(kb)
	counting{s}.countAnswered(kb)
	s.countLeftOut(kb, max(0, len(kb.Records)-written))
	b, a := &p.Batches[kb.Index], step.Failure(wire.None)
	b.Written = written > 0
	a.BaseOffset = kb.Verdict.Offset(b.Partition, step.UnknownOffset)
	b.RespondLocally(a)
	s.Groups().noteStored(p, kb, a.BaseOffset, step.UnknownOffset)
	return nil, nil
}

// leaveSlot gives a batch's new slot up, unless the client's request will go into it: now, or after this turn.
func leaveSlot(kb *keyed.Batch, st *step.Stamp) {
	v := &kb.Verdict
	switch {
	case v.Claim == nil:
		st.ReleaseSlot()
	case v.Claim.Slot == kb.NewSlot && !v.Last:
		st.Keyed = kb // so that the slot is not used again
		st.ReleaseSlot()
	case v.Claim.Slot != kb.NewSlot && (v.Last || !kb.Claimed):
		st.ReleaseSlot()
	}
}

// sendKeyed puts the records that have to be written into the slot of their claim, and makes
// them a part of the client's request.
func (s *Step) sendKeyed(p *step.Request, kb *keyed.Batch) (rest []byte, err error) {
	v, st := &kb.Verdict, &p.Stamps[kb.Index]
	st.Keyed = kb
	some := s.view.RecordsOf(kb.Index)
	if left := len(kb.Records) - len(v.Write); left > 0 {
		if some, err = kb.ToWrite(some); err != nil {
			return nil, err
		}
		rest = some
		s.countLeftOut(kb, left)
		partly := uint64(1)
		if kb.Parts != nil {
			_, partly = knownParts(kb)
		}
		for range partly {
			s.cfg.Stats.PartlyLeftOut.Add(1)
			s.cfg.Stats.Clients.Retried(s.client.Name())
		}
	}
	slot := v.Claim.Slot
	st.Slot = stamp.Slot{ProducerID: slot.ProducerID, Epoch: slot.Epoch, First: slot.First}
	st.WriteStamp(some, int32(len(v.Write)))
	kb.UseSlot(slot)
	s.login.Sending(kb)
	p.Batches[kb.Index].Disposition = step.Keyed
	return rest, nil
}
