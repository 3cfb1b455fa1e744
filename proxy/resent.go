package proxy

import (
	"slices"

	"github.com/oncegate/oncegate/dedup/stamp"
	"github.com/oncegate/oncegate/proxy/frame"
)

// Stamped batches that are in flight together have different producer ids, so the broker doesn't
// check their order. It may refuse one and store the next, and both answers may get lost. When
// Oncegate sends both again, the first lands behind the second.

// resent is a batch with keys that Oncegate has sent again, and that a broker has acknowledged.
type resent struct {
	place   stamp.Place
	records []stamp.Record
	offset  int64
}

// keepsOrder notes that batch i was sent again and is stored at offset. It returns false if that is
// before an earlier batch with keys. Then the session has to end without this success, as it would
// without Oncegate. The client's retry puts its newer values at the end of the log.
func (s *answers) keepsOrder(p *pending, i int, offset int64) bool {
	at, receipts := p.stamps[i].Place, s.proxy.receipts
	if slices.ContainsFunc(s.resent, func(r resent) bool { return r.place == at && r.offset > offset }) {
		s.flushClient()
		s.clientEnds(anything)
		for _, r := range s.resent {
			receipts.Acknowledge(r.place, r.records, r.offset)
		}
		return false
	}
	if s.asked.Peek(p.request[frame.LengthPrefix:]) != nil {
		return true
	}
	records, _ := receipts.Digest(s.asked.Records(p.request[frame.LengthPrefix:], i)) // nil if it can't be read
	if slices.ContainsFunc(records, func(r stamp.Record) bool { return r.Key != 0 }) {
		s.resent = append(s.resent, resent{at, records, offset})
	}
	return true
}
