package filling

import (
	"context"

	"github.com/oncegate/oncegate/internal/kafka/kafkalog"
	"github.com/oncegate/oncegate/internal/kafka/wire"
)

// findDatedStarts moves the start of each window back to the first batch that was written in it. Kafka finds an offset by the
// records' timestamps, so it passes over batches with old ones, whatever their dates.
//
// One look shows that a partition has no such batch. Otherwise a binary search follows, which a batch with old timestamps and
// without a date can end too early.
func findDatedStarts(ctx context.Context, log *kafkalog.Reader, all []*partition, since int64) error {
	lowest := make(map[int32]int64) // by partition: its start is not before this offset
	for _, p := range all {
		lowest[p.index] = p.oldest
	}
	for isFirst := true; ; isFirst = false {
		probes := make(map[int32]int64)
		for _, p := range all {
			switch low := lowest[p.index]; {
			case p.err != nil || low >= p.start:
			case isFirst:
				probes[p.index] = p.start - 1
			default:
				probes[p.index] = low + (p.start-low)/2
			}
		}
		found, err := kafkalog.FirstHeaders(ctx, log, probes)
		if err != nil || len(probes) == 0 {
			return err
		}
		for _, p := range all {
			switch probe, isOpen := probes[p.index]; {
			case !isOpen:
			case isWrittenSince(found[p.index], since):
				p.start = max(lowest[p.index], min(probe, found[p.index].BaseOffset))
			default:
				lowest[p.index] = probe + 1
			}
		}
	}
}

func isWrittenSince(h *wire.BatchHeader, since int64) bool {
	return h != nil && (h.MaxTimestamp >= since || h.BaseTimestamp >= since && !h.HasDeleteHorizon())
}
