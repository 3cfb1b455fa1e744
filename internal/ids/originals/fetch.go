// Package originals reads the stored records of which others are repeats. An id's entry has the partition and the offset.
//
// Fetch reads some of them, and little else. A Finder builds on it for writes, which need only digests (finder.go). It remembers
// those of each batch that it has read (cache.go). The core plan decides on sizes and times. A SecondLook uses a Finder to
// tell repeats from conflicts where digests can't.
package originals

import (
	"context"

	"github.com/oncegate/oncegate/internal/ids/originals/plan"
	"github.com/oncegate/oncegate/internal/kafka/kafkalog"
	"github.com/oncegate/oncegate/internal/kafka/wire"
)

// Fetch reads once from an offset on, and tells the sizer of the batches. each has got all that the log has before next. If the
// log ends before from, the error is sarama.ErrOffsetOutOfRange.
func Fetch(ctx context.Context, log *kafkalog.Reader, sizer *plan.Sizer, from int64, size int32, each func(*wire.BatchHeader, []byte)) (next int64, err error) {
	span := kafkalog.Span{From: from, End: from + 1, Bytes: size, Patience: kafkalog.UsualPatience, SkipDeleted: true}
	next, err = log.Read(ctx, span, func(h *wire.BatchHeader, batch []byte) {
		sizer.Note(int64(h.LastOffsetDelta)+1, len(batch))
		each(h, batch)
	})
	if err == nil { // compaction may have removed the last batches
		next = max(next, span.End)
	}
	return next, err
}
