package keying

import (
	"github.com/oncegate/oncegate/internal/joinplan"
	"github.com/oncegate/oncegate/internal/produceerr"
	"github.com/oncegate/oncegate/internal/wire"
	"github.com/oncegate/oncegate/proxy/internal/produce/step"
	"github.com/oncegate/oncegate/proxy/internal/topics"
)

// meaningOf classifies a broker's response for a slot in which ids are pending. Other batches may have written into
// that slot. An id counts as stored for its whole window, even if Kafka has deleted its record.
func meaningOf(code int16, offset int64, resent bool) produceerr.Meaning {
	return produceerr.Of(produceerr.Response{Code: code, Offset: offset, Resent: resent, Slot: produceerr.Mixed})
}

// Settle records the broker's response to a batch with ids, and returns what it means. If nobody knows whether the
// batch is stored, its ids stay pending, and the client's retry goes into the same slot.
func (s *Step) Settle(p *step.Request, i int, resp *wire.ProduceResponsePartition) produceerr.Meaning {
	m := meaningOf(resp.ErrorCode, resp.BaseOffset, p.Resent)
	hasUnknownOrder := m.Outcome == produceerr.Stored && s.mayHaveRivalsOrder(p.Stamps[i].Keyed, resp.LogAppendTime)
	if hasUnknownOrder {
		m.Offset = step.UnknownOffset
		p.Batches[i].ReplaceResponse(wire.None)
	}
	s.recordResponse(p, i, m)
	s.pids.NoteResponse()
	return m
}

// recordResponse records the outcome of batch i. Both goroutines of the connection may call it.
func (s *Step) recordResponse(p *step.Request, i int, m produceerr.Meaning) {
	k := s.cfg.Keys
	b := &p.Batches[i]
	st := &p.Stamps[i]
	kb := st.Keyed
	s.login.NoteResponse(m)
	if m.Outcome == produceerr.Stored && kb.Verdict.Claim.Borrowed() {
		s.report.showOnStatusPage(kb)
	}
	if m.Outcome != produceerr.Stored {
		k.NoteFailed(kb)
	}
	if m.Outcome == produceerr.Unknown {
		k.NoteInDoubt(kb, p.Resent)
	}
	if m.Outcome == produceerr.Refused {
		s.store.Refused(kb)
		if len(kb.Parts) > 1 && m.Cause == produceerr.Records {
			// Close the slot, so that the parts get new ones. If closing fails, the slot stays usable, which is safe.
			s.store.CloseSlot(s.client.Ctx, kb)
		}
	}
	s.conn.Lock()
	defer s.conn.Unlock()
	b.Disposition = step.Settled
	switch {
	case m.Outcome == produceerr.Stored:
		writtenAt := m.Offset
		k.NoteIDsStored(kb, writtenAt)
		k.NoteClientSuccess(kb)
		s.report.countAcknowledged(kb)
		k.NoteLogEnd(topics.Partition{Topic: kb.Producer.Topic, Index: b.Partition}, writtenAt)
		offset := k.Offset(kb, b.Partition, writtenAt)
		s.setPartOutcomes(p, kb, offset, writtenAt)
		if offset != writtenAt || len(kb.Verdict.Write) < len(kb.Records) {
			b.ReplaceResponse(wire.None)
			b.Response.BaseOffset = offset
		}
	case m.Taken: // the client's retry finds out what the slot holds
		k.NoteSlotTaken(kb)
		b.ReplaceResponse(wire.NotEnoughReplicas)
		if len(kb.Parts) > 1 && !p.Acks0 { // another writer may have sent only some of the parts
			p.Group.Joined[i].Action = joinplan.Split
		}
	}
	st.Reservation.EndWithIDs(m.Producer, kb.NewSlot.From)
}

// Lost records that a batch with ids gets no response. Its ids stay pending. The caller must hold the connection's
// lock.
func (s *Step) Lost(st *step.Stamp) {
	st.Reservation.RetireProducerID()
	s.cfg.Keys.NoteFailed(st.Keyed)
	s.cfg.Keys.NoteInDoubt(st.Keyed, true)
}
