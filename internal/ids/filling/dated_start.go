package filling

import (
	"context"

	"github.com/oncegate/oncegate/internal/ids/filling/refill"
	"github.com/oncegate/oncegate/internal/kafka/kafkalog"
	"github.com/oncegate/oncegate/internal/kafka/wire"
)

// findDatedStarts moves the start of each window back to the first batch that was written in it; see refill.StartSearch.
func findDatedStarts(ctx context.Context, log *kafkalog.Reader, all []*partition, since int64) error {
	searches := make(map[*partition]*refill.StartSearch)
	for _, p := range all {
		if p.err == nil {
			searches[p] = new(refill.NewStartSearch(p.oldest, p.start))
		}
	}
	for {
		offsets := make(map[int32]int64)
		for p, s := range searches {
			if offset, ok := s.Next(); ok {
				offsets[p.index] = offset
			} else {
				p.start = s.Start
				delete(searches, p)
			}
		}
		found, err := kafkalog.HeadersFrom(ctx, log, offsets)
		if err != nil || len(offsets) == 0 {
			return err
		}
		for p, s := range searches {
			var seen []refill.Seen
			for _, h := range found[p.index] {
				seen = append(seen, refill.Seen{Offset: h.BaseOffset, IsInWindow: isWrittenSince(h, since)})
			}
			s.Saw(seen)
		}
	}
}

func isWrittenSince(h *wire.BatchHeader, since int64) bool {
	return h.MaxTimestamp >= since || h.BaseTimestamp >= since && !h.HasDeleteHorizon()
}
