// Package kafkalog reads and writes a partition's log at its leader.
//
// A Reader uses one connection. Reader.Read walks through a log, and Reader.Find searches it for a slot.
// All other reading builds on these two. A Log gets its readers from a Route.
package kafkalog

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"time"

	"github.com/IBM/sarama"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/internal/kafka/wire"
)

// Ask sends a request to a broker and returns the response. It must fit the request's version; see package versions.
type Ask = func(context.Context, kmsg.Request) (kmsg.Response, error)

// Reader reads a partition's log. It is for one goroutine.
type Reader struct {
	Ask   Ask // must ask the partition's leader
	Topic string
	Index int32
	// Versions may be those of an earlier reader of the same connection. That saves a request.
	Versions Versions

	onlyBroker bool    // no other broker can be asked, so a search also tries a follower
	merger     *Merger // nil if only one request can be in flight
	refusal    *EndRefusal

	highWatermark int64         // as of the last read
	wait          time.Duration // how long the broker may take for records below highWatermark; see readNext
	largestBatch  int32         // that HeadersFrom has seen
}

// post sends a request. If the connection allows it, the next request shares its round trip.
func (r *Reader) post(ctx context.Context, req kmsg.Request) Await {
	if r.merger != nil && ctx.Err() == nil {
		return r.merger.Post(req)
	}
	resp, err := r.Ask(ctx, req)
	return func() (kmsg.Response, error) { return resp, err }
}

// Versions holds the versions of requests for one connection. Each is 0 until the broker was asked.
type Versions struct{ fetch, produce int16 }

// Span says which part of a log is read.
type Span struct {
	From     int64
	End      int64         // an offset, ToCommitted or ToLeadersEnd
	Reads    int           // the maximum number of reads of 1 MiB; 0 for no limit
	Bytes    int32         // the size of a read, if it is not 1 MiB
	Patience time.Duration // how long to wait for followers that make no progress
	// SkipDeleted makes the reader go on at the log's start if Kafka has deleted the next record.
	SkipDeleted bool
	// Until is asked after each read, and ends the reading if it reports true. It may be nil.
	Until func() bool
}

// Values of Span.End.
const (
	// ToCommitted is the high watermark at the last read.
	ToCommitted = -1
	// ToLeadersEnd is the leader's log end offset when the reading starts. It does not move with later
	// writes, or the high watermark might never reach it.
	ToLeadersEnd = -2
)

const (
	// Pause is the time after which the log is read again if the followers lag.
	Pause = 50 * time.Millisecond
	// UsualPatience is enough for followers that work.
	UsualPatience = time.Second
)

// Read calls each for the batches of a span (Fetch; needs READ on the topic). It reads at least once,
// and only below the high watermark. each may also get batches after the span's end.
//
// It returns the offset after the last batch, even with an error, so that the caller can continue from
// there. If there is no error, the whole span was read, or Until has stopped the reading. The errors
// include ErrNotCommitted, ErrWithheld, ErrTooMuch, and sarama.ErrOffsetOutOfRange if the log does not
// have the offset. After an error of the connection, the reader can't be used any more.
func (r *Reader) Read(ctx context.Context, s Span, each func(*wire.BatchHeader, []byte)) (next int64, err error) {
	next, err = r.walk(ctx, s, each)
	if err != nil {
		err = fmt.Errorf("can't read %s/%d at offset %d: %w", r.Topic, r.Index, next, err)
	}
	return next, err
}

// ReadUpTo works like Read, but a partial result is no error. It stops at end or after the given number of
// reads of 1 MiB, and skips what Kafka has deleted.
func (r *Reader) ReadUpTo(ctx context.Context, from, end int64, reads int, each func(*wire.BatchHeader, []byte)) (next int64, err error) {
	if reads <= 0 {
		return from, nil
	}
	next, err = r.Read(ctx, Span{From: from, End: max(0, end), Reads: reads, Patience: UsualPatience, SkipDeleted: true}, each)
	if errors.Is(err, ErrTooMuch) || errors.Is(err, sarama.ErrOffsetOutOfRange) {
		err = nil
	}
	return next, err
}

// walk does the work of Read.
func (r *Reader) walk(ctx context.Context, s Span, each func(*wire.BatchHeader, []byte)) (from int64, err error) {
	from, end := s.From, s.End
	if end < 0 {
		end = math.MaxInt64
	}
	var lagging time.Time // since when the followers have made no progress; zero if they don't lag
	for reads := 0; ; {
		// After a pause, another leader may have a shorter log.
		if s.End == ToLeadersEnd && (reads == 0 || !lagging.IsZero()) {
			current, err := r.End(ctx)
			if err != nil {
				return from, err
			}
			end = min(end, current)
			if from > end { // the log was truncated, or the topic was created again
				return from, sarama.ErrOffsetOutOfRange
			}
		}
		next, err := r.readNext(ctx, from, cmp.Or(s.Bytes, fetchBytes), each)
		if s.SkipDeleted && errors.Is(err, sarama.ErrOffsetOutOfRange) {
			next, err = r.skipDeleted(ctx, from)
		} else if s.End == ToCommitted {
			end = r.highWatermark
		}
		switch {
		case err != nil:
			return from, err
		case next >= end, s.Until != nil && s.Until():
			return next, nil
		case next > from:
			from, lagging = next, time.Time{}
			reads++
			if reads == s.Reads {
				return from, ErrTooMuch
			}
		case r.highWatermark >= end: // compaction has removed the rest
			return from, nil
		case !lagging.IsZero() && time.Since(lagging) >= s.Patience:
			return from, ErrNotCommitted
		default:
			lagging = cmp.Or(lagging, time.Now())
			if err := r.sleep(ctx, Pause); err != nil {
				return from, err
			}
		}
	}
}

// skipDeleted returns the log's start if Kafka has deleted the offset from. It returns an error if the
// offset is missing for another reason.
func (r *Reader) skipDeleted(ctx context.Context, from int64) (int64, error) {
	start, err := r.Start(ctx)
	if err == nil && start <= from { // the log ends before from
		err = sarama.ErrOffsetOutOfRange
	}
	return start, err
}

// How long a broker may take for records that it has not sent at once. The time doubles.
const (
	firstWait = 500 * time.Millisecond // as consumers wait by default
	maxWait   = 4 * time.Second
)

// readNext reads the next batches, and returns the offset after them. It returns from only if there is
// no batch between from and r.highWatermark.
//
// An empty response below the high watermark is not the end of the log. Kafka 3.6 and 3.7 send one if
// remote storage takes longer than the request waits. Later versions send one after a timeout of their
// own. The request is then repeated with a longer wait, which the reader keeps.
func (r *Reader) readNext(ctx context.Context, from int64, size int32, each func(*wire.BatchHeader, []byte)) (next int64, err error) {
	for checked := false; ; {
		var wait time.Duration
		if from < r.highWatermark { // at the end, the broker would wait for new records
			wait = r.wait
		}
		batches, err := r.fetch(ctx, from, size, wait)
		if err != nil {
			return from, err
		}
		next = max(from, headers(batches, each))
		if next > from || from >= r.highWatermark {
			return next, nil
		}
		if wait > 0 && len(batches) == 0 && !checked {
			if gone, err := r.mayBeCompactedAway(ctx, from); gone || err != nil {
				return from, err
			}
			checked = true
		}
		if wait >= maxWait {
			return from, ErrWithheld
		}
		r.wait = max(r.wait, 2*wait, firstWait)
	}
}

// mayBeCompactedAway reports whether compaction may explain an empty response, by having removed the last
// batches of the log. It reports true unless the broker's responses rule that out.
func (r *Reader) mayBeCompactedAway(ctx context.Context, from int64) (bool, error) {
	offered, err := r.Offered(ctx)
	if err != nil {
		return false, err
	}
	if offered.Serves(kmsg.ListOffsets, withFirstLocal) {
		local, err := r.Offset(ctx, AsConsumer, firstLocal)
		switch {
		case err == nil && from < local: // Kafka does not compact topics with remote storage
			return false, nil
		case err != nil && !IsFinal(err):
			return false, err
		}
	}
	if !offered.Serves(kmsg.DescribeConfigs, settingsVersion) {
		return true, nil
	}
	compacts, known, err := r.Compacts(ctx)
	return err == nil && (compacts || !known), err
}

// sleep pauses. The tasks that share a connection pause at the same time.
func (r *Reader) sleep(ctx context.Context, d time.Duration) error {
	over := time.After(d)
	if r.merger != nil {
		r.merger.Yield()
	}
	select {
	case <-ctx.Done():
		return ctx.Err()
	case <-over:
		return nil
	}
}
