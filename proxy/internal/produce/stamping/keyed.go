package stamping

import (
	"github.com/oncegate/oncegate/dedup/stamp"
	"github.com/oncegate/oncegate/internal/produceerr"
	"github.com/oncegate/oncegate/internal/wire"
	"github.com/oncegate/oncegate/proxy/internal/produce/step"
)

// On a topic with a rule, package keying gets the records that remain after LeaveOutRetries, and chooses their
// slot. If one of the values has no id, only a receipt can recognise its retry. So such a batch can become an
// open copy, too.
//
// Other writers may fill the batch's slot with the records that have ids, and they rely on the size of the
// batch in it. So the copy gets the state Taken: its retry reads the slot, and never writes into it. For the
// same reason the copy is not in the journal, since the next process would write it again.

// FollowKeyed completes the decisions that package keying has made on p.
func (s *Step) FollowKeyed(p *step.Request) {
	s.conn.Lock()
	defer s.conn.Unlock()
	for i := range p.Stamps {
		b, st := &p.Batches[i], &p.Stamps[i]
		switch {
		case !st.IsStampable(): // this step has not seen the batch
		case b.Disposition == step.Keyed:
			st.Records, st.State, st.Offset = nil, stamp.Taken, step.UnknownOffset
			st.Sent = st.WritesValueWithoutID()
		case b.Disposition != step.Local: // keying has left the batch to the later steps
		case b.Response.ErrorCode != wire.None && b.Shortened:
			renumberRecordErrors(b.Response.Details, st.Claims)
			s.unstamp(st)
		case b.Response.ErrorCode != wire.None, st.Claims == nil:
			s.unstamp(st)
		case b.Shortened:
			s.respondShortened(p, i, b.Response.BaseOffset)
		}
	}
}

// renumberRecordErrors changes the indexes in an error, so that they refer to the client's batch instead of
// the shortened one.
func renumberRecordErrors(d *wire.Details, claims []stamp.Claim) {
	if d == nil || d.Partition == nil || claims == nil {
		return
	}
	remaining := step.IndexesOf(claims, false)
	*d.Partition = *wire.Refused(*d.Partition, remaining).Details.Partition
}

// SettleKeyed records the broker's response for a batch that package keying has just settled.
func (s *Step) SettleKeyed(p *step.Request, i int, m produceerr.Meaning) {
	b, st := &p.Batches[i], &p.Stamps[i]
	if !st.IsStampable() {
		return
	}
	if m.Outcome != produceerr.Stored {
		s.conn.Lock()
		if st.Sent && m.Outcome == produceerr.Refused {
			s.cfg.Receipts.Refused(&st.Batch)
		}
		if !p.Resent {
			// The only write has been answered. Give Step.search the slot's lowest possible offset, so that it
			// won't wait for a write in flight.
			st.Offset = st.Keyed.Verdict.Claim.Slot.From
		}
		missed := s.missOne(p, i)
		s.conn.Unlock()
		s.ReadMissed(missed)
		return
	}
	s.acknowledge(st, m.Offset, func() []byte {
		if err := s.sent.ReadOnce(p.Frame); err != nil {
			return nil
		}
		return s.sent.RecordsOf(i)
	})
	s.conn.Lock()
	defer s.conn.Unlock()
	if st.Sent {
		s.cfg.Receipts.RecordOutcome(&st.Batch, stamp.Stored, m.Offset)
	}
	if b.Shortened && b.HasLocalResponse {
		s.respondShortened(p, i, b.Response.BaseOffset)
	} else if b.Shortened {
		s.respondShortened(p, i, m.Offset)
	}
}

// respondShortened sets the success for batch i, from which retries were left out. restOffset is the offset of
// the first record that was not left out. The caller holds the connection's lock.
func (s *Step) respondShortened(p *step.Request, i int, restOffset int64) {
	b, claims := &p.Batches[i], p.Stamps[i].Claims
	b.ReplaceResponse(wire.None)
	if claims == nil { // the client has gone
		return
	}
	b.Response.BaseOffset = s.offsetOf(claims, restOffset)
	if p.Group != nil {
		s.setPartOffsets(p.Group.Joined[i], claims, restOffset)
	}
}
