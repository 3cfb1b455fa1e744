package keying

import (
	"github.com/oncegate/oncegate/internal/joinplan"
	"github.com/oncegate/oncegate/internal/produceerr"
	"github.com/oncegate/oncegate/internal/wire"
	"github.com/oncegate/oncegate/proxy/internal/produce/step"
	"github.com/oncegate/oncegate/proxy/internal/topics"
)

// meaningOf returns what a broker's answer means for a slot in which keys are pending. Others may
// have written into it. A key counts for its window, even if Kafka has deleted its record.
func meaningOf(code int16, offset int64, resent bool) produceerr.Meaning {
	return produceerr.Of(produceerr.Response{Code: code, Offset: offset, Resent: resent, Slot: produceerr.Mixed})
}

// Settle records the broker's answer for a batch whose records have keys. If nobody
// knows whether the batch is stored, its keys stay pending, and the client's retry goes into the
// same slot. Settle returns what the answer means.
func (s *Step) Settle(p *step.Request, i int, told *wire.ProduceResponsePartition) produceerr.Meaning {
	m := meaningOf(told.ErrorCode, told.BaseOffset, p.Resent)
	s.recordKeyed(p, i, m)
	s.pids.NoteResponse()
	return m
}

// recordKeyed is Settle for either of the session's goroutines.
func (s *Step) recordKeyed(p *step.Request, i int, m produceerr.Meaning) {
	k, b, st := s.cfg.Keys, &p.Batches[i], &p.Stamps[i]
	kb := st.Keyed
	s.login.Answered(kb, m)
	if m.Outcome == produceerr.Stored && kb.Verdict.Claim.Borrowed() {
		s.showLoan(kb)
	}
	if m.Outcome != produceerr.Stored {
		k.NoteFailed(kb)
	}
	if m.Outcome == produceerr.Refused {
		s.store.Refused(kb)
		if len(kb.Parts) > 1 && m.Cause == produceerr.Records { // so that its parts get new slots; an error only leaves it open
			s.store.CloseSlot(s.client.Ctx, kb)
		}
	}
	s.conn.Lock()
	defer s.conn.Unlock()
	b.Disposition = step.Settled
	switch {
	case m.Outcome == produceerr.Stored:
		written := m.Offset
		k.NoteAcknowledged(kb, written)
		k.NoteStored(kb)
		counting{s}.countAnswered(kb)
		k.NoteLogEnd(topics.Partition{Topic: kb.Producer.Topic, Index: b.Partition}, written)
		offset := k.Offset(kb, b.Partition, written)
		s.Groups().noteStored(p, kb, offset, written)
		if offset != written || len(kb.Verdict.Write) < len(kb.Records) {
			b.ReplaceResponse(wire.None)
			b.Response.BaseOffset = offset
		}
	case m.Taken: // the client's retry finds out what the slot holds
		k.NoteSlotTaken(kb)
		b.ReplaceResponse(wire.NotEnoughReplicas)
		if len(kb.Parts) > 1 && !p.Acks0 { // not all parts have met another writer
			p.Group.Joined[i].Action = joinplan.Split
		}
	}
	st.Reservation.EndWithIDs(m.Producer, kb.NewSlot.From)
}

// Lost records that a batch with keys gets no answer. Its keys stay pending; the connection is locked.
func (s *Step) Lost(st *step.Stamp) {
	st.Reservation.RetireProducerID()
	s.cfg.Keys.NoteFailed(st.Keyed)
}
