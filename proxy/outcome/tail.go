package outcome

import (
	"context"

	"github.com/oncegate/oncegate/dedup/stamp"
	"github.com/oncegate/oncegate/internal/records"
	"github.com/oncegate/oncegate/internal/wire"
	"github.com/oncegate/oncegate/upstream"
)

// tailReads is how much of a log is read for one retry, in MiB. If more lies behind a copy, its
// records are stored again.
const tailReads = 64

// ReadTail carries out a Read verdict for a batch.
func (r *Receipts) ReadTail(ctx context.Context, log *upstream.LogView, tail *stamp.Tail, batch []stamp.Record, from int64) error {
	tail.Begin(batch, from)
	behind, err := log.Read(ctx, from, tail.End(), tailReads, func(h *wire.BatchHeader, raw []byte) {
		if h.Control() || h.BaseOffset >= tail.End() {
			return
		}
		next := h.BaseOffset + int64(h.LastOffsetDelta) + 1
		decoded, _, err := records.DecodeStored(raw)
		if err != nil {
			tail.Hide(next)
			return
		}
		// If compaction has removed records, the others count as the batch's last ones.
		for i, one := range decoded.Digests(r.seed) {
			tail.Add(next-int64(decoded.Len()-i), one)
		}
	})
	if behind < tail.End() {
		tail.Hide(tail.End())
	}
	return err
}
