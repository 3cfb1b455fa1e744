package stamping

import (
	"slices"

	"github.com/oncegate/oncegate/dedup/stamp"
	"github.com/oncegate/oncegate/proxy/internal/produce/step"
)

// Stamped batches that are in flight together have different producer ids, so the broker doesn't check their
// order. It may refuse one and store the next, and both responses may get lost. When Oncegate sends both
// again, the first is stored after the second.

// resentBatch is a batch with record keys that Oncegate has sent again, and that a broker has acknowledged.
type resentBatch struct {
	place   stamp.Place
	records []stamp.Record
	offset  int64
}

// ForgetResent is called for the response to a request that was sent only once. All later requests were also
// sent only once, so their order needs no check.
func (s *Step) ForgetResent() { s.resent = nil }

// checkResentOrder records that batch i was sent again, and is stored at offset. If an earlier batch with
// record keys is stored after it, the result is step.ErrClientMustResend. The session must then end without this
// success, as it would without Oncegate. The client's retry puts its newer values at the end of the log.
func (s *Step) checkResentOrder(p *step.Request, i int, offset int64) error {
	at, receipts := p.Stamps[i].Place, s.cfg.Receipts
	if slices.ContainsFunc(s.resent, func(r resentBatch) bool { return r.place == at && r.offset > offset }) {
		s.conn.FlushResponses()
		s.conn.End()
		for _, r := range s.resent {
			receipts.Acknowledge(r.place, r.records, r.offset)
		}
		return step.ErrClientMustResend
	}
	records := s.digestsOfSent(p, i)
	if hasRecordKey(records) {
		s.resent = append(s.resent, resentBatch{at, records, offset})
	}
	return nil
}
