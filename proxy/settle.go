package proxy

import (
	"go.uber.org/zap"

	"github.com/oncegate/oncegate/dedup"
	"github.com/oncegate/oncegate/dedup/stamp"
	"github.com/oncegate/oncegate/internal/wire"
	"github.com/oncegate/oncegate/proxy/frame"
	"github.com/oncegate/oncegate/proxy/internal/notices"
	"github.com/oncegate/oncegate/proxy/outcome"
)

const (
	codeCorruptMessage       = 2
	codeMessageTooLarge      = 10
	codeNotEnoughReplicas    = dedup.CodeNotEnoughReplicas
	codeTopicAuthorization   = 29
	codeClusterAuthorization = 31
	codeMessageFormat        = 43
)

// settleStamped records the broker's answer for a stamped batch. The client knows nothing of
// sequences. So instead of an error about them it gets a retriable one.
func (s *answers) settleStamped(p *pending, i int, told *wire.ProduceResponsePartition) {
	b, st := &p.batches[i], &p.stamps[i]
	receipts := s.proxy.receipts
	code, offset := told.ErrorCode, told.BaseOffset
	if code == codeDuplicateSequence {
		code, offset = codeNone, unknownOffset
	}
	// A copy that Kafka has deleted since can't pay for a success.
	deleted := code == codeNone && st.Refilled() && offset >= 0 && offset < told.LogStartOffset
	if code == codeNone && !deleted {
		s.acknowledge(p, i, offset)
		s.mu.Lock()
		defer s.mu.Unlock()
		b.fate = fateSettled
		st.turn.Free(true)
		receipts.Answered(&st.Batch, stamp.Stored, offset)
		s.wakeForLane()
		if told.ErrorCode != codeNone || st.isPartial() {
			b.reword(codeNone)
			if b.answer.BaseOffset = offset; st.isPartial() && offset >= 0 {
				b.answer.BaseOffset = receipts.Offset(st.Claims, offset)
			}
		}
		return
	}
	s.mu.Lock()
	b.fate = fateSettled
	switch {
	case deleted:
		st.turn.Spoil()
		receipts.Deleted(st.Copy)
	case outcome.AboutSequences(code) && (p.resent || st.Refilled()):
		st.turn.Spoil()
		receipts.Taken(&st.Batch, code)
	case outcome.AboutSequences(code):
		s.log().Warn("the broker refused a producer id of Oncegate's own; Oncegate takes another one, and the client gets a retriable error", zap.Int16("code", code), zap.Int64("producer_id", st.Slot.ProducerID))
		st.turn.Spoil()
		receipts.Refused(&st.Batch)
	case p.resent || !wire.NeverStored(code):
		st.turn.Spoil()
		receipts.Answered(&st.Batch, stamp.Unknown, unknownOffset)
	default:
		if st.Copy != nil || code == codeClusterAuthorization { // a retry may have gone into the slot, or the id is of no use
			st.turn.Spoil()
		}
		st.turn.Free(false)
		receipts.Refused(&st.Batch)
	}
	s.wakeForLane()
	missed := s.missOne(p, i)
	s.mu.Unlock()
	s.readMissed(missed)
	if code == dedup.CodeUnknownTopicOrPartition || code == dedup.CodeUnknownTopicID {
		s.topicUnknown(told)
	}
	if outcome.AboutSequences(code) || deleted || s.refusesStamps(code, st.Place.Topic) {
		b.reword(codeNotEnoughReplicas)
	}
}

// refusesStamps reports whether a broker's error may mean that it takes no stamped batch, whatever
// its producer id. Then the client's retry passes as it comes, and gets what the broker says to that.
func (s *session) refusesStamps(code int16, topic uint32) bool {
	switch code {
	case codeClusterAuthorization:
		s.stopStamping("they refuse batches with a producer id from this user")
	case codeMessageFormat:
		s.topics.RefuseStamps(topic)
		s.notice(notices.Notice{
			What:   "a topic takes no batches with a producer id; batches without one are forwarded without protection",
			Remedy: "set the topic's message.format.version to 0.11 or later, and restart Oncegate",
			Topic:  s.topics.NameOf(topic),
		})
	default:
		return false
	}
	return true
}

// wakeForLane wakes the request goroutine if it waits for a batch to be answered.
func (s *answers) wakeForLane() {
	if s.lanesWanted.Load() && s.lanesWanted.CompareAndSwap(true, false) {
		s.wakeUp()
	}
}

// isPartial reports whether only some of the client's records were sent.
func (st *stamped) isPartial() bool { return st.Claims != nil && !st.Refilled() }

// acknowledge ends the receipts for older values of the keys in batch i. Its client is about
// to get a success for the new ones. Usually nothing is open, and this costs nothing.
func (s *answers) acknowledge(p *pending, i int, offset int64) {
	st := &p.stamps[i]
	if s.out.gone.Load() || !s.proxy.receipts.Knows(st.Place) {
		return
	}
	sent := st.Records
	if sent == nil && s.asked.Peek(p.request[frame.LengthPrefix:]) == nil {
		sent, _ = s.proxy.receipts.Digest(s.asked.Records(p.request[frame.LengthPrefix:], i)) // nil if it can't be read
	}
	if sent == nil || offset < 0 { // it may lie behind any open value
		s.proxy.receipts.Replace(st.Place, sent)
		return
	}
	s.mu.Lock()
	claims := st.Claims
	s.mu.Unlock()
	s.proxy.receipts.Acknowledge(st.Place, sent, offset, claims...)
}
