package kafkalog

import (
	"cmp"
	"context"
	"errors"

	"github.com/IBM/sarama"

	"github.com/oncegate/oncegate/internal/kafka/wire"
)

// A search may have to begin minutes before its batch, and each MiB takes a round trip. So if one read is not enough,
// it first tries two likely places. A miss there proves nothing.

// likelyReads is how many reads each likely place gets.
const likelyReads = 6

// scanLikelyFirst is scan for a log that may be long.
func (r *Reader) scanLikelyFirst(ctx context.Context, s *Search, from int64) (found Found, next int64, err error) {
	found, next, err = r.scan(ctx, s, from, 1)
	if !errors.Is(err, ErrTooMuch) || s.Reads == 1 {
		return found, next, err
	}
	perRead := next - from
	if r.highWatermark-next > likelyReads*perRead {
		found, err = r.tryTimestamp(ctx, s, next)
		if isMiss(found, err) {
			found, err = r.tryEnd(ctx, s, perRead)
		}
		if !isMiss(found, err) {
			return found, next, err
		}
	}
	return r.scan(ctx, s, next, cmp.Or(s.Reads, searchReads))
}

// isMiss reports whether the search has to go on after a try, and the connection still works.
func isMiss(found Found, err error) bool {
	_, isRefusal := errors.AsType[sarama.KError](err)
	return found.Batch == nil && (err == nil || isRefusal || errors.Is(err, ErrTooMuch))
}

// tryTimestamp reads from s.Likely on, if that lies after the offset from.
func (r *Reader) tryTimestamp(ctx context.Context, s *Search, from int64) (found Found, err error) {
	if s.Likely.UnixMilli() <= 0 {
		return Found{}, nil
	}
	offset, err := r.Offset(ctx, AsConsumer, s.Likely.UnixMilli())
	if err == nil && offset > from {
		found, _, err = r.scan(ctx, s, offset, likelyReads)
	}
	return found, err
}

// tryEnd reads backwards from the high watermark, since timestamps can be wrong, and most retries come soon. perRead is
// about how many records a read returns.
func (r *Reader) tryEnd(ctx context.Context, s *Search, perRead int64) (found Found, err error) {
	offset := r.highWatermark
	for n := 0; n < likelyReads && isMiss(found, err); n++ {
		offset -= max(1, perRead*3/4) // the reads overlap, since records differ in size
		found, _, err = r.scan(ctx, s, max(offset, s.From), 1)
	}
	return found, err
}

// scan reads from an offset on until it finds the batch, or reaches the high watermark. Its other results are those of Read.
func (r *Reader) scan(ctx context.Context, s *Search, from int64, reads int) (found Found, next int64, err error) {
	span := Span{From: from, End: ToCommitted, Reads: reads, SkipDeleted: true, Until: func() bool { return found.Batch != nil }}
	next, err = r.Read(ctx, span, func(h *wire.BatchHeader, raw []byte) {
		if found.Batch == nil {
			found = s.match(h, raw)
		}
	})
	return found, next, err
}
