package stamping

import (
	"go.uber.org/zap"

	"github.com/oncegate/oncegate/dedup/stamp"
	"github.com/oncegate/oncegate/internal/produceerr"
	"github.com/oncegate/oncegate/internal/wire"
	"github.com/oncegate/oncegate/proxy/internal/notices"
	"github.com/oncegate/oncegate/proxy/internal/produce/step"
)

// Settle records the broker's response for a stamped batch. The client knows nothing of sequence numbers. So
// instead of an error about them, it gets a retriable error.
func (s *Step) Settle(p *step.Request, i int, resp *wire.ProduceResponsePartition) error {
	b, st := &p.Batches[i], &p.Stamps[i]
	receipts := s.cfg.Receipts
	m := receipts.Meaning(&st.Batch, resp, p.Resent)
	if m.Outcome != produceerr.Stored {
		s.settleFailed(p, i, resp, m)
		return nil
	}
	if p.Resent && m.Offset >= 0 {
		if err := s.checkResentOrder(p, i, m.Offset); err != nil {
			return err
		}
	}
	s.watchAcknowledged(p, i)
	s.acknowledge(p, i, m.Offset)
	s.conn.Lock()
	defer s.conn.Unlock()
	s.recordResponse(p, i, m)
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

// settleFailed does the work of Settle for a batch whose client gets no success.
func (s *Step) settleFailed(p *step.Request, i int, resp *wire.ProduceResponsePartition, m produceerr.Meaning) {
	st := &p.Stamps[i]
	if m.AboutSequences() && !m.Taken {
		s.client.Log().Warn("the broker refused a producer id of Oncegate's own; Oncegate takes another one, and the client gets a retriable error", zap.Int16("code", resp.ErrorCode), zap.Int64("producer_id", st.Slot.ProducerID))
	}
	if s.cfg.Journal != nil && !m.Final() { // after a kill, the later batches must not overtake this one's retry
		leaveToClient(s.conn, st.Place)
	}
	s.conn.Lock()
	s.recordResponse(p, i, m)
	missed := s.missOne(p, i)
	s.conn.Unlock()
	s.ReadMissed(missed)
	if m.Cause == produceerr.NoTopic {
		s.client.TopicUnknown(resp)
	}
	switch {
	case m.AboutSequences(), m.Outcome == produceerr.Deleted:
		p.Batches[i].ReplaceResponse(wire.NotEnoughReplicas)
	case refusesStamps(m.Cause):
		s.stopStamping(m.Cause, st.Place.Topic)
		p.Batches[i].ReplaceResponse(wire.NotEnoughReplicas)
	}
}

// recordResponse passes the meaning of the response for batch i to the sequence counter and the receipts. The
// caller holds the connection's lock.
func (s *Step) recordResponse(p *step.Request, i int, m produceerr.Meaning) {
	st := &p.Stamps[i]
	p.Batches[i].Disposition = step.Settled
	st.Reservation.End(m.Producer, st.Copy != nil)
	s.cfg.Receipts.Settle(&st.Batch, m)
	s.pids.NoteResponse()
}

// refusesStamps reports whether an error may mean that the broker accepts no stamped batch, whatever its
// producer id.
func refusesStamps(cause produceerr.Cause) bool {
	return cause == produceerr.UserStamps || cause == produceerr.TopicStamps
}

// stopStamping turns stamps off for the connection or the topic, after an error for which refusesStamps is true.
// The client's retry is then forwarded unchanged, and gets the broker's own response.
func (s *Step) stopStamping(cause produceerr.Cause, topic uint32) {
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
	}
}

// Lost records that a stamped batch gets no response. The caller holds the connection's lock.
func (s *Step) Lost(st *step.Stamp) {
	st.Reservation.RetireProducerID()
	s.cfg.Receipts.RecordOutcome(&st.Batch, stamp.Unknown, step.UnknownOffset)
}
