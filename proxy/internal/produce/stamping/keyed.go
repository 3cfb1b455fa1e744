package stamping

import (
	"github.com/oncegate/oncegate/dedup/stamp"
	"github.com/oncegate/oncegate/internal/produceerr"
	"github.com/oncegate/oncegate/internal/wire"
	"github.com/oncegate/oncegate/proxy/internal/produce/step"
)

// On a topic with a rule, the filter for ids gets what LeaveOutRetries has left of a batch, and chooses its slot.
// If a value in it has no id, only a receipt can show that value's retry. So such a batch leaves an open copy, too.
//
// Other writers may fill its slot with the records that have ids, and they rely on the size of what it holds. So
// the copy is opened as Taken: its retry reads the slot, and never writes into it. For the same reason it is not
// noted in the journal, whose copies the next process would write again.

// FollowKeyed completes the decisions that the filter for ids has made on p.
func (s *Step) FollowKeyed(p *step.Request) {
	s.conn.Lock()
	defer s.conn.Unlock()
	for i := range p.Stamps {
		b, st := &p.Batches[i], &p.Stamps[i]
		switch {
		case !st.IsCheckedForRetries():
		case b.Disposition == step.Keyed:
			st.Records, st.State, st.Offset = nil, stamp.Taken, step.UnknownOffset
			st.Sent = st.WritesValueWithoutID()
		case b.Disposition != step.Local:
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

// renumberRecordErrors gives the records that an error names their indexes in the client's batch.
func renumberRecordErrors(d *wire.Details, claims []stamp.Claim) {
	if d == nil || d.Partition == nil || claims == nil {
		return
	}
	left := step.IndexesOf(claims, false)
	*d.Partition = *wire.Refused(*d.Partition, left).Details.Partition
}

// SettleKeyed records what the broker's answer means for a batch that the filter for ids has settled.
func (s *Step) SettleKeyed(p *step.Request, i int, m produceerr.Meaning) {
	b, st := &p.Batches[i], &p.Stamps[i]
	if !st.IsCheckedForRetries() {
		return
	}
	if m.Outcome != produceerr.Stored {
		s.conn.Lock()
		if st.Sent && m.Outcome == produceerr.Refused {
			s.cfg.Receipts.Refused(&st.Batch)
		}
		if !p.Resent { // see search
			st.Offset = st.Keyed.Verdict.Claim.Slot.From
		}
		missed := s.missOne(p, i)
		s.conn.Unlock()
		s.ReadMissed(missed)
		return
	}
	s.acknowledge(p, i, m.Offset)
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

// respondShortened sets the success for batch i, of which retries were left out. The other records lie from rest on.
// The connection is locked.
func (s *Step) respondShortened(p *step.Request, i int, rest int64) {
	b, claims := &p.Batches[i], p.Stamps[i].Claims
	b.ReplaceResponse(wire.None)
	if claims == nil { // the client has gone
		return
	}
	b.Response.BaseOffset = s.offsetOf(claims, rest)
	if p.Group != nil {
		s.setPartOffsets(p.Group.Joined[i], claims, rest)
	}
}
