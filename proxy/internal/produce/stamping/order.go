package stamping

import (
	"slices"

	"github.com/oncegate/oncegate/dedup/stamp"
	"github.com/oncegate/oncegate/proxy/internal/produce/step"
)

// Stamped batches that are in flight together have different producer ids, so the broker doesn't
// check their order. It may refuse one and store the next, and both answers may get lost. When
// Oncegate sends both again, the first lands behind the second.

// resentBatch is a batch with keys that Oncegate has sent again, and that a broker has acknowledged.
type resentBatch struct {
	place   stamp.Place
	records []stamp.Record
	offset  int64
}

// ForgetResent is called for an answer to a request that was sent only once. All later ones were, too.
func (s *Step) ForgetResent() { s.resent = nil }

// keepsOrder notes that batch i was sent again and is stored at offset. It returns false if that is
// before an earlier batch with keys. Then the session has to end without this success, as it would
// without Oncegate. The client's retry puts its newer values at the end of the log.
func (s *Step) keepsOrder(p *step.Request, i int, offset int64) bool {
	at, receipts := p.Stamps[i].Place, s.cfg.Receipts
	if slices.ContainsFunc(s.resent, func(r resentBatch) bool { return r.place == at && r.offset > offset }) {
		s.conn.FlushResponses()
		s.conn.End()
		for _, r := range s.resent {
			receipts.Acknowledge(r.place, r.records, r.offset)
		}
		return false
	}
	if s.sent.ReadOnce(p.Frame) != nil {
		return true
	}
	records, _ := receipts.Digest(s.sent.RecordsOf(i)) // nil if it can't be read
	if hasRecordKey(records) {
		s.resent = append(s.resent, resentBatch{at, records, offset})
	}
	return true
}
