package keying

import (
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/oncegate/oncegate/internal/wire"
	"github.com/oncegate/oncegate/proxy/internal/produce/step"
	"github.com/oncegate/oncegate/proxy/outcome"
	"github.com/oncegate/oncegate/proxy/topics"
)

// isTaken reports whether a broker's error means that a slot may hold another batch.
func isTaken(code int16) bool {
	return outcome.AboutSequences(code) || code == wire.DuplicateSequenceNumber
}

// isRefusedEverywhere reports whether a broker's error is about the records or their topic. Then
// no partition would take them, and no retry helps.
func isRefusedEverywhere(code int16) bool {
	return wire.NeverStored(code) && !kerr.IsRetriable(kerr.ErrorForCode(code))
}

// Settle records the broker's answer for a batch whose records have keys. If nobody
// knows whether the batch is stored, its keys stay pending, and the client's retry goes into the
// same slot.
func (s *Step) Settle(p *step.Request, i int, told *wire.ProduceResponsePartition) {
	s.recordKeyed(p, i, told.ErrorCode, told.BaseOffset)
	s.ids.Answered()
}

// recordKeyed is Settle for either of the session's goroutines.
func (s *Step) recordKeyed(p *step.Request, i int, code int16, written int64) {
	k, b, st := s.cfg.Keys, &p.Batches[i], &p.Stamps[i]
	kb := st.Keyed
	if code == wire.None && kb.Verdict.Claim.Borrowed() {
		s.showLoan(kb)
	}
	if wire.NeverStored(code) && !p.Resent {
		k.Refused(kb)
	}
	s.conn.Lock()
	defer s.conn.Unlock()
	b.Fate = step.Settled
	switch {
	case code == wire.None:
		k.Acknowledged(kb, written)
		k.Stored(kb)
		s.countOtherValues(kb)
		k.Passed(topics.Partition{Topic: kb.Producer.Topic, Index: b.Partition}, written)
		st.Turn.Free(true)
		if offset := k.Offset(kb, b.Partition, written); offset != written || len(kb.Verdict.Write) < len(kb.Records) {
			b.Reword(wire.None)
			b.Answer.BaseOffset = offset
		}
	case isTaken(code): // the client's retry finds out what the slot holds
		k.Taken(kb)
		b.Reword(wire.NotEnoughReplicas)
		if code != wire.OutOfOrderSequenceNumber { // the error is about the producer
			st.Turn.Spoil()
		}
		st.Turn.Park(kb.Mine.From)
	default:
		st.Turn.Spoil()
	}
}

// Lost records that a batch with keys gets no answer. Its keys stay pending; the connection is locked.
func (s *Step) Lost(st *step.Stamp) { st.Turn.Spoil() }
