package upstream

import (
	"context"
	"slices"
	"time"

	"github.com/oncegate/oncegate/internal/wire"
)

// mostForPart is how much of a partition's end FindAround reads in one step, in bytes.
const mostForPart = 64 << 20

// FindAround looks among a producer's last batches for one that has all sequences of the batch with the header h.
// It returns that batch and the index of the first of these records in it, or nil if there is none.
func (c *Cluster) FindAround(ctx context.Context, topic string, index int32, h *wire.BatchHeader) (batch []byte, at int, err error) {
	var since time.Time
	if h.BaseTimestamp >= 0 {
		since = time.UnixMilli(h.BaseTimestamp)
	}
	all, err := c.errand(topic, index).LastBatches(ctx, h.ProducerID, since, mostForPart)
	for _, raw := range slices.Backward(all) {
		around, _ := wire.PeekBatch(raw)
		at := int(uint32(h.BaseSequence-around.BaseSequence) & (1<<31 - 1)) // sequences wrap
		if around.ProducerEpoch == h.ProducerEpoch && at <= int(around.LastOffsetDelta-h.LastOffsetDelta) {
			return raw, at, nil
		}
	}
	return nil, 0, err
}
