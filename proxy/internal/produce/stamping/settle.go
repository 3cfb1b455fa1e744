package stamping

import (
	"go.uber.org/zap"

	"github.com/oncegate/oncegate/dedup/stamp"
	"github.com/oncegate/oncegate/internal/wire"
	"github.com/oncegate/oncegate/proxy/internal/notices"
	"github.com/oncegate/oncegate/proxy/internal/produce/step"
	"github.com/oncegate/oncegate/proxy/outcome"
)

// Settle records the broker's answer for a stamped batch. The client knows nothing of
// sequences. So instead of an error about them it gets a retriable one.
func (s *Step) Settle(p *step.Request, i int, told *wire.ProduceResponsePartition) error {
	b, st := &p.Batches[i], &p.Stamps[i]
	receipts := s.cfg.Receipts
	code, offset := told.ErrorCode, told.BaseOffset
	if p.Resent && code == wire.None && offset >= 0 && !s.keepsOrder(p, i, offset) {
		return step.ErrCopyRefused
	}
	if code == wire.DuplicateSequenceNumber {
		code, offset = wire.None, step.UnknownOffset
	}
	// A copy that Kafka has deleted since can't pay for a success.
	deleted := code == wire.None && st.Refilled() && offset >= 0 && offset < told.LogStartOffset
	if code == wire.None && !deleted {
		s.acknowledge(p, i, offset)
		s.conn.Lock()
		defer s.conn.Unlock()
		b.Fate = step.Settled
		st.Turn.Free(true)
		receipts.Answered(&st.Batch, stamp.Stored, offset)
		s.ids.Answered()
		if told.ErrorCode != wire.None || st.IsPartial() {
			b.Reword(wire.None)
			if b.Answer.BaseOffset = offset; st.IsPartial() && offset >= 0 {
				b.Answer.BaseOffset = receipts.Offset(st.Claims, offset)
			}
		}
		return nil
	}
	s.conn.Lock()
	b.Fate = step.Settled
	switch {
	case deleted:
		st.Turn.Spoil()
		receipts.Deleted(st.Copy)
	case outcome.AboutSequences(code) && (p.Resent || st.Refilled()):
		st.Turn.Spoil()
		receipts.Taken(&st.Batch, code)
	case outcome.AboutSequences(code):
		s.client.Log().Warn("the broker refused a producer id of Oncegate's own; Oncegate takes another one, and the client gets a retriable error", zap.Int16("code", code), zap.Int64("producer_id", st.Slot.ProducerID))
		st.Turn.Spoil()
		receipts.Refused(&st.Batch)
	case p.Resent || !wire.NeverStored(code):
		st.Turn.Spoil()
		receipts.Answered(&st.Batch, stamp.Unknown, step.UnknownOffset)
	default:
		if st.Copy != nil || code == wire.ClusterAuthorizationFailed { // a retry may have gone into the slot, or the id is of no use
			st.Turn.Spoil()
		}
		st.Turn.Free(false)
		receipts.Refused(&st.Batch)
	}
	s.ids.Answered()
	missed := s.missOne(p, i)
	s.conn.Unlock()
	s.ReadMissed(missed)
	if code == wire.UnknownTopicOrPartition || code == wire.UnknownTopicID {
		s.client.TopicUnknown(told)
	}
	if outcome.AboutSequences(code) || deleted || s.refusesStamps(code, st.Place.Topic) {
		b.Reword(wire.NotEnoughReplicas)
	}
	return nil
}

// refusesStamps reports whether a broker's error may mean that it takes no stamped batch, whatever
// its producer id. Then the client's retry passes as it comes, and gets what the broker says to that.
func (s *Step) refusesStamps(code int16, topic uint32) bool {
	switch code {
	case wire.ClusterAuthorizationFailed:
		s.ask.StopStamping("they refuse batches with a producer id from this user")
	case wire.UnsupportedForMessageFormat:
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
	st.Turn.Spoil()
	s.cfg.Receipts.Answered(&st.Batch, stamp.Unknown, step.UnknownOffset)
}
