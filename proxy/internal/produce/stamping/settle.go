package stamping

import (
	"go.uber.org/zap"

	"github.com/oncegate/oncegate/dedup/stamp"
	"github.com/oncegate/oncegate/internal/produceerr"
	"github.com/oncegate/oncegate/internal/wire"
	"github.com/oncegate/oncegate/proxy/internal/notices"
	"github.com/oncegate/oncegate/proxy/internal/produce/step"
)

// Settle records the broker's answer for a stamped batch. The client knows nothing of
// sequences. So instead of an error about them it gets a retriable one.
func (s *Step) Settle(p *step.Request, i int, resp *wire.ProduceResponsePartition) error {
	b, st := &p.Batches[i], &p.Stamps[i]
	receipts := s.cfg.Receipts
	m := receipts.Meaning(&st.Batch, resp, p.Resent)
	if m.Outcome != produceerr.Stored {
		s.settleFailed(p, i, resp, m)
		return nil
	}
	if p.Resent && m.Offset >= 0 && !s.keepsOrder(p, i, m.Offset) {
		return step.ErrCopyRefused
	}
	s.acknowledge(p, i, m.Offset)
	s.conn.Lock()
	defer s.conn.Unlock()
	s.record(p, i, m)
	if p.Group != nil && st.IsPartial() {
		s.setPartOffsets(p.Group.Joined[i], st.Claims, m.Offset)
	}
	if resp.ErrorCode != wire.None || st.IsPartial() {
		b.ReplaceResponse(wire.None)
		b.Response.BaseOffset = m.Offset
	}
	if st.IsPartial() {
		b.Response.BaseOffset = s.offsetOf(st.Claims, m.Offset)
	}
	return nil
}

// settleFailed is Settle for a batch whose client gets no success.
func (s *Step) settleFailed(p *step.Request, i int, resp *wire.ProduceResponsePartition, m produceerr.Meaning) {
	st := &p.Stamps[i]
	if m.AboutSequences() && !m.Taken {
		s.client.Log().Warn("the broker refused a producer id of Oncegate's own; Oncegate takes another one, and the client gets a retriable error", zap.Int16("code", resp.ErrorCode), zap.Int64("producer_id", st.Slot.ProducerID))
	}
	s.conn.Lock()
	s.record(p, i, m)
	missed := s.missOne(p, i)
	s.conn.Unlock()
	s.ReadMissed(missed)
	if m.Cause == produceerr.NoTopic {
		s.client.TopicUnknown(resp)
	}
	if m.AboutSequences() || m.Outcome == produceerr.Deleted || s.refusesStamps(m.Cause, st.Place.Topic) {
		p.Batches[i].ReplaceResponse(wire.NotEnoughReplicas)
	}
}

// record tells the lane and the receipts what the answer for batch i means; the connection is locked.
func (s *Step) record(p *step.Request, i int, m produceerr.Meaning) {
	st := &p.Stamps[i]
	p.Batches[i].Disposition = step.Settled
	st.Reservation.End(m.Producer, st.Copy != nil)
	s.cfg.Receipts.Settle(&st.Batch, m)
	s.pids.NoteResponse()
}

// refusesStamps reports whether a broker's error may mean that it takes no stamped batch, whatever
// its producer id. Then the client's retry passes as it comes, and gets what the broker says to that.
func (s *Step) refusesStamps(cause produceerr.Cause, topic uint32) bool {
	switch cause {
	case produceerr.UserStamps:
		s.ask.StopStamping("they refuse batches with a producer id from this user")
	case produceerr.TopicStamps:
		s.client.Topics.RefuseStamps(topic)
		s.client.Notice(notices.Notice{
			What:   "a topic takes no batches with a producer id; batches without one are forwarded without protection",
			Remedy: "set the topic's message.format.version to 0.11 or later, and restart Oncegate",
			Topic:  s.client.Topics.NameOf(topic),
		})
	default:
		return false
	}
	return true
}

// Lost records that a stamped batch gets no answer; the connection is locked.
func (s *Step) Lost(st *step.Stamp) {
	st.Reservation.RetireProducerID()
	s.cfg.Receipts.RecordOutcome(&st.Batch, stamp.Unknown, step.UnknownOffset)
}
