package inbox

import (
	"context"
	"fmt"
	"slices"

	"github.com/oncegate/oncegate/internal/ids/identity"
	"github.com/oncegate/oncegate/internal/kafka/records"
	"github.com/oncegate/oncegate/internal/kafka/wire"
	"github.com/oncegate/oncegate/internal/skipped/inbox/ledger"
)

// This file reads the letters that one counter needs, and gives them to each counter that can use them.

// readPartition reads what c lacks of a partition in its current pass. The others must follow the same logs.
func (c *Counter) readPartition(ctx context.Context, log letterLog, others []*Counter) error {
	for _, span := range c.lacking(log) {
		// A ledger takes a partition's letters in their order, so a counter that lacks earlier ones has to read for itself.
		riders := slices.DeleteFunc(slices.Clone(others), func(other *Counter) bool {
			lacking := other.lacking(log)
			return len(lacking) == 0 || lacking[0][0] < span[0]
		})
		err := c.group.letters.read(ctx, log, span, func(h *wire.BatchHeader, raw []byte) error {
			b, err := readBatch(log, h, raw)
			if err != nil {
				return err
			}
			defer b.release()
			// A rider's failure shows at its own count, which goes on from there.
			riders = slices.DeleteFunc(riders, func(rider *Counter) bool { return rider.take(ctx, log, b) != nil })
			return c.take(ctx, log, b)
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// lacking returns the spans of a partition that the ledger has not got in its current pass.
func (c *Counter) lacking(log letterLog) []ledger.Span {
	trail := &c.trails[log.partition]
	spans := trail.From(c.next[log.partition])
	if trail.End < log.end { // from the last known batch on, for its checksum
		spans = append(spans, ledger.Span{max(log.start, trail.End-1), log.end})
	}
	return spans
}

// take gives the ledger what it lacks of a batch, and extends the trail.
func (c *Counter) take(ctx context.Context, log letterLog, b *letterBatch) error {
	trail := &c.trails[log.partition]
	end := b.BaseOffset + int64(b.LastOffsetDelta) + 1
	isLastKnown := b.BaseOffset < trail.End && trail.End <= end
	if isLastKnown && trail.End > log.start && b.CRC != trail.Checksum {
		return errOtherLog
	}
	for _, r := range b.mattering {
		if r.offset < c.next[log.partition] {
			continue
		}
		if err := c.add(ctx, ledger.Place{Partition: log.partition, Offset: r.offset}, r.Record); err != nil {
			return err
		}
		trail.Add(r.offset)
		c.next[log.partition] = r.offset + 1
	}
	c.next[log.partition] = max(c.next[log.partition], end)
	if end > trail.End {
		trail.End, trail.Checksum = end, b.CRC
	}
	return nil
}

// letterBatch is a batch of a dead-letter topic.
type letterBatch struct {
	*wire.BatchHeader
	mattering []storedRecord // its flagged letters and decisions, of whatever rule; valid until release
	decoded   *records.Batch // nil for a control batch
}

type storedRecord struct {
	identity.Record
	offset int64
}

func readBatch(log letterLog, h *wire.BatchHeader, raw []byte) (b *letterBatch, err error) {
	b = &letterBatch{BatchHeader: h}
	if h.Control() {
		return b, nil
	}
	b.decoded, _, err = records.DecodeStored(raw) // a key may wait for the Schema Registry
	if err != nil {
		return nil, fmt.Errorf("the batch at %d/%d in %s: %w", log.index, h.BaseOffset, log.topic, err)
	}
	var r identity.Record
	for i := range b.decoded.Len() {
		// Compaction may have left gaps. What it has removed is gone, as after the retention.
		offset := b.decoded.Offset(i)
		if offset < log.start || !records.ReadLetter(b.decoded, i, &r) { // another program may have written it
			continue
		}
		if _, _, matters := unwrap(r); !matters {
			continue
		}
		if h.LogAppendTime() {
			r.Timestamp = h.MaxTimestamp
		}
		b.mattering = append(b.mattering, storedRecord{r, offset})
		r = identity.Record{} // or the next record would overwrite its headers
	}
	return b, nil
}

func (b *letterBatch) release() {
	if b.decoded != nil {
		b.decoded.Release()
	}
}
