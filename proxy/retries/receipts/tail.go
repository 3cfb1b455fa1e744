package receipts

import (
	"context"
	"errors"

	"github.com/oncegate/oncegate/dedup/stamp"
	"github.com/oncegate/oncegate/internal/kafka/kafkalog"
	"github.com/oncegate/oncegate/internal/kafka/records"
	"github.com/oncegate/oncegate/internal/kafka/wire"
)

// maxTailMiB is how much of a log is read for one retry, in MiB. If more than that follows a copy, the retry's
// records are stored again.
const maxTailMiB = 64

// ReadTail carries out a Read verdict for a batch.
func (r *Table) ReadTail(ctx context.Context, log *kafkalog.Reader, tail *stamp.Tail, batch []stamp.Record, from int64) error {
	tail.Begin(batch, from)
	add := func(h *wire.BatchHeader, raw []byte) {
		if h.Control() || h.BaseOffset >= tail.End() {
			return
		}
		digests, err := records.StoredDigests(raw, r.seed)
		if err != nil {
			tail.Hide(h.BaseOffset + int64(h.LastOffsetDelta) + 1)
		}
		for i, one := range digests {
			tail.Add(h.BaseOffset+int64(i), one)
		}
	}
	next, err := log.ReadUpTo(ctx, from, tail.End(), maxTailMiB, add)
	// Writes with acks=1 go on while the followers are away. If such a value vanishes, it has cost only a duplicate.
	if errors.Is(err, kafkalog.ErrNotCommitted) {
		next, err = log.ReadUncommitted(ctx, kafkalog.Span{From: next, End: tail.End(), Reads: maxTailMiB}, add)
	}
	if next < tail.End() {
		tail.Hide(tail.End())
	}
	if errors.Is(err, kafkalog.ErrTooMuch) {
		return nil
	}
	return err
}
