package kafkalog

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync/atomic"

	"github.com/IBM/sarama"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/internal/kafka/wire"
)

// The records above the high watermark matter: they are acknowledged with acks=1, or are committed in a moment. ListOffsets tells
// the log end offset only to a replica. Some services refuse that question, and from 4.5 on, Kafka does unless the user has
// ClusterAction. But any consumer can find the end, since a Fetch is out of range only beyond it (KIP-392).

// EndRefusal remembers that a broker has refused ListOffsets to a replica. Kafka logs each refusal, so the readers that share one
// don't ask again. The zero value is ready for use, and a nil one remembers nothing.
type EndRefusal struct{ is atomic.Bool }

func (e *EndRefusal) has() bool { return e != nil && e.is.Load() }

func (e *EndRefusal) set() {
	if e != nil {
		e.is.Store(true)
	}
}

// End returns the log end offset.
func (r *Reader) End(ctx context.Context) (int64, error) {
	ends, err := Ends(ctx, r, []int32{r.Index})
	if err != nil {
		return 0, err
	}
	problem := sarama.ErrIncompleteResponse
	if end, isAnswered := ends[r.Index]; isAnswered {
		if end.Code == wire.None {
			return end.Offset, nil
		}
		problem = sarama.KError(end.Code)
	}
	return 0, fmt.Errorf("can't get the end of %s/%d: %w", r.Topic, r.Index, problem)
}

// EndRequest returns the first request of End, for a caller that sends it ahead.
func (r *Reader) EndRequest() kmsg.Request {
	if r.refusal.has() {
		return ListOffsetsRequest(r.Topic, AsConsumer, Newest, r.Index)
	}
	return ListOffsetsRequest(r.Topic, AsReplica, Newest, r.Index)
}

// Ends is End for several partitions of one leader. It returns the answer for each that the leader has answered about.
func Ends(ctx context.Context, r *Reader, indexes []int32) (map[int32]Answer, error) {
	ends, isExact, err := QuickEnds(ctx, r, indexes)
	if err != nil || isExact {
		return ends, err
	}
	// A new leader tells no high watermark until its followers have caught up (KIP-207). The log's start is a lower bound, too.
	untold := slices.DeleteFunc(slices.Clone(indexes), func(index int32) bool {
		return ends[index].Code != wire.LeaderNotAvailable && ends[index].Code != int16(sarama.ErrOffsetNotAvailable)
	})
	if len(untold) > 0 {
		starts, err := ListOffsets(ctx, r, AsConsumer, Oldest, untold)
		if err != nil {
			return nil, err
		}
		maps.Copy(ends, starts)
	}
	return ends, r.probeEnds(ctx, ends)
}

// QuickEnds is Ends for a caller that can do with the high watermarks. isExact says that these are the log end offsets.
func QuickEnds(ctx context.Context, r *Reader, indexes []int32) (ends map[int32]Answer, isExact bool, err error) {
	if !r.refusal.has() {
		ends, err = ListOffsets(ctx, r, AsReplica, Newest, indexes)
		if err != nil || !isRefused(ends) {
			return ends, true, err
		}
	}
	ends, err = ListOffsets(ctx, r, AsConsumer, Newest, indexes)
	if err == nil && !isRefused(ends) { // or else the user lacks rights on this topic
		r.refusal.set()
	}
	return ends, false, err
}

func isRefused(all map[int32]Answer) bool {
	for _, a := range all {
		if a.Code != wire.None && IsFinal(sarama.KError(a.Code)) {
			return true
		}
	}
	return false
}

// probeEnds raises lower bounds to the log end offsets. An idle partition takes one Fetch, and all partitions share each.
func (r *Reader) probeEnds(ctx context.Context, ends map[int32]Answer) error {
	open := make(map[int32]*endSearch)
	for index, a := range ends {
		if a.Code == wire.None {
			open[index] = newEndSearch(a.Offset)
		}
	}
	for len(open) > 0 {
		offsets := make(map[int32]int64)
		for index, s := range open {
			offsets[index] = s.next()
		}
		answers, err := r.fetchEach(ctx, offsets, 1)
		if err != nil {
			return err
		}
		for index, s := range open {
			p, isAnswered := answers[index]
			switch {
			case !isAnswered:
				return sarama.ErrIncompleteResponse
			case p.ErrorCode == wire.OffsetOutOfRange:
				s.sawBeyond()
			case p.ErrorCode == wire.None, p.ErrorCode == int16(sarama.ErrOffsetNotAvailable):
				s.sawWithin(p.HighWatermark)
			default:
				ends[index] = Answer{Code: p.ErrorCode}
				delete(open, index)
				continue
			}
			if end, isFound := s.result(); isFound {
				ends[index] = Answer{Offset: end}
				delete(open, index)
			}
		}
	}
	return nil
}
