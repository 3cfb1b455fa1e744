package kafkalog

import (
	"context"
	"encoding/binary"
	"time"

	"github.com/IBM/sarama"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/internal/kafka/versions"
	"github.com/oncegate/oncegate/internal/kafka/wire"
)

// fetchBytes is how much of a log is read at once.
const fetchBytes = 1 << 20

// Offered returns the versions of each request that the broker supports (ApiVersions).
func (r *Reader) Offered(ctx context.Context) (versions.Offered, error) {
	resp, err := r.Ask(ctx, kmsg.NewPtrApiVersionsRequest())
	if err != nil {
		return nil, err
	}
	return versions.In(resp.(*kmsg.ApiVersionsResponse)), nil
}

// FetchRequest returns a request for size bytes of one partition, without a version or a fetch session.
// A broker sends the first batch, however large it is.
func FetchRequest(topic string, index int32, from int64, size int32) *kmsg.FetchRequest {
	req, part := kmsg.NewPtrFetchRequest(), kmsg.NewFetchRequestTopicPartition()
	req.MaxBytes, req.SessionEpoch = size, -1
	part.Partition, part.FetchOffset, part.PartitionMaxBytes = index, from, size
	req.Topics = []kmsg.FetchRequestTopic{{Topic: topic, Partitions: []kmsg.FetchRequestTopicPartition{part}}}
	return req
}

// request is FetchRequest, in a version that the broker supports.
func (r *Reader) request(ctx context.Context, from int64, size int32) (*kmsg.FetchRequest, error) {
	const best = 10 // Kafka 2.1; from version 11 on, a broker that isn't the leader may answer, too
	if r.Versions.fetch == 0 {
		offered, err := r.Offered(ctx)
		if err != nil {
			return nil, err
		}
		r.Versions.fetch = offered.Nearest(kmsg.Fetch, best)
	}
	req := FetchRequest(r.Topic, r.Index, from, size)
	req.Version = r.Versions.fetch
	return req, nil
}

// fetch reads batches from an offset on, and records the high watermark. The broker may wait for
// batches, but for at most half of the time until ctx's deadline.
func (r *Reader) fetch(ctx context.Context, from int64, size int32, wait time.Duration) ([]byte, error) {
	req, err := r.request(ctx, from, size)
	if err != nil {
		return nil, err
	}
	if deadline, ok := ctx.Deadline(); ok {
		wait = min(wait, time.Until(deadline)/2)
	}
	if wait > 0 {
		req.MinBytes, req.MaxWaitMillis = 1, int32(wait.Milliseconds())
	}
	resp, err := r.withinQuota(ctx, req)
	if err != nil {
		return nil, err
	}
	return r.batchesIn(resp)
}

// ReadOnce returns the batches of one Fetch from an offset on. It waits for nothing, so it may return none.
func (r *Reader) ReadOnce(ctx context.Context, from int64) ([]byte, error) {
	req, err := r.request(ctx, from, fetchBytes)
	if err != nil {
		return nil, err
	}
	resp, err := r.Ask(ctx, req)
	if err != nil {
		return nil, err
	}
	return r.batchesIn(resp.(*kmsg.FetchResponse))
}

// batchesIn returns the batches in a response, and records the high watermark.
func (r *Reader) batchesIn(resp *kmsg.FetchResponse) ([]byte, error) {
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			if t.Topic != r.Topic || p.Partition != r.Index {
				continue
			}
			if p.ErrorCode != wire.None {
				return nil, sarama.KError(p.ErrorCode)
			}
			r.highWatermark = p.HighWatermark
			return p.RecordBatches, nil
		}
	}
	return nil, sarama.ErrIncompleteResponse
}

// HeaderAt returns the header of the batch that holds an offset. It asks once, and waits for nothing.
// So nil does not prove that the log has no such batch.
func (r *Reader) HeaderAt(ctx context.Context, offset int64) (header *wire.BatchHeader, err error) {
	req, err := r.request(ctx, offset, 1)
	if err != nil {
		return nil, err
	}
	resp, err := r.Ask(ctx, req)
	if err != nil {
		return nil, err
	}
	for _, t := range resp.(*kmsg.FetchResponse).Topics {
		for _, p := range t.Partitions {
			if p.ErrorCode != wire.None && p.ErrorCode != wire.OffsetOutOfRange {
				return nil, sarama.KError(p.ErrorCode)
			}
			headers(p.RecordBatches, func(h *wire.BatchHeader, _ []byte) {
				if h.BaseOffset <= offset {
					header = h
				}
			})
		}
	}
	return header, nil
}

// quotaWindow is a little more than the time over which Kafka measures a quota by default.
const quotaWindow = 12 * time.Second

// withinQuota sends a Fetch request. A reader that is over its quota gets a response without topics
// (KIP-219), so it asks again. The broker itself delays that request.
func (r *Reader) withinQuota(ctx context.Context, req *kmsg.FetchRequest) (*kmsg.FetchResponse, error) {
	for began := time.Now(); ; {
		resp, err := r.Ask(ctx, req)
		if err != nil {
			return nil, err
		}
		fetched := resp.(*kmsg.FetchResponse)
		if len(fetched.Topics) > 0 || fetched.ThrottleMillis <= 0 || time.Since(began) > quotaWindow {
			return fetched, nil
		}
		if err := r.sleep(ctx, searchPause); err != nil {
			return nil, err
		}
	}
}

// headers calls each for every complete batch, and returns the offset after the last one.
func headers(batches []byte, each func(*wire.BatchHeader, []byte)) (next int64) {
	for batch, rest, ok := wire.CutBatch(batches); ok; batch, rest, ok = wire.CutBatch(rest) {
		next = int64(binary.BigEndian.Uint64(batch)) + 1
		// Compaction removes records, so the count may be too low.
		h, problem := wire.PeekBatch(batch)
		if problem == wire.BatchOK || problem == wire.BatchBadCount && h.LastOffsetDelta >= 0 {
			next += int64(h.LastOffsetDelta)
			each(&h, batch)
		}
	}
	return next
}
