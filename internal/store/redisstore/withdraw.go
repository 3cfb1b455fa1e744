package redisstore

import (
	"context"
	"slices"

	"github.com/oncegate/oncegate/dedup/ids"
)

// A claim whose answer is lost may have reached the store in part. Its retry would find some ids pending and others
// free, and would have to be written in turns. It would also take the pending ids for repeats. So such a claim is
// withdrawn before the store counts as up again. If that fails, its ids stay pending, which loses nothing.

// maxUnanswered is how many ids may wait to be withdrawn.
const maxUnanswered = 100_000

// noteUnanswered remembers the batches of a failed claim that have to be withdrawn.
func (s *backend) noteUnanswered(batches []*Batch) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, b := range batches {
		if b.Unsure && b.NeedsAnswer && s.unansweredIDs+b.asked <= maxUnanswered {
			s.unanswered = append(s.unanswered, &Batch{Records: slices.Clone(b.Records[:b.asked]), Slot: b.Slot, At: b.At, Window: b.Window})
			s.unansweredIDs += b.asked
		}
	}
}

// withdrawUnanswered closes the slots of the failed claims, and frees their ids. A slot stays open if another batch has
// begun to write there.
func (s *backend) withdrawUnanswered(ctx context.Context) error {
	s.mu.Lock()
	batches := s.unanswered
	s.unanswered, s.unansweredIDs = nil, 0
	s.mu.Unlock()

	counts := make([]*WriterCount, len(batches))
	for n, b := range batches {
		counts[n] = &WriterCount{Slot: b.Slot, Window: b.Window, Change: func(w ids.Writers) ids.Writers { return w.Leave().Close() }}
	}
	err := s.swapWriters(ctx, counts)
	for n, b := range batches {
		if counts[n].Result == ids.Closed {
			s.Free(b)
		}
	}
	return err
}
