// Package logs reads a partition's log from its leader, over a connection that the caller has.
package logs

import (
	"context"
	"encoding/binary"
	"fmt"
	"time"

	"github.com/IBM/sarama"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/internal/wire"
)

// Ask sends a request to a broker and returns the answer.
type Ask = func(context.Context, kmsg.Request) (kmsg.Response, error)

// Reader reads a partition's log. It is for one goroutine.
type Reader struct {
	Ask   Ask // must ask the partition's leader
	Topic string
	Index int32
	// Fetch is the version of Fetch that the broker offers. If it is 0, the first read asks.
	Fetch int16

	end int64 // where the part that all in-sync replicas have ended at the last read
}

// fetchBytes is how much of a log is read at once.
const fetchBytes = 1 << 20

// fetchVersion returns a version of Fetch that the broker offers. At another one, it would close the
// connection.
func (r *Reader) fetchVersion(ctx context.Context) (int16, error) {
	const best = 10 // Kafka 2.1; from version 11 on, a broker that isn't the leader may answer, too
	answer, err := r.Ask(ctx, kmsg.NewPtrApiVersionsRequest())
	if err != nil {
		return 0, err
	}
	for _, k := range answer.(*kmsg.ApiVersionsResponse).ApiKeys {
		if k.ApiKey == int16(kmsg.Fetch) {
			return min(max(best, k.MinVersion), k.MaxVersion), nil
		}
	}
	return best, nil
}

// committed reads batches from an offset on, at most 1 MiB or one batch, and calls each for
// every one (Fetch; needs READ on the topic). It reads only what all in-sync replicas have. It
// returns the offset behind the last batch, or from if there is none. After an error that
// is not the broker's own, the reader can't be used any more.
func (r *Reader) committed(ctx context.Context, from int64, each func(*wire.BatchHeader, []byte)) (behind int64, err error) {
	fail := func(err error) (int64, error) {
		return from, fmt.Errorf("can't read %s/%d at offset %d: %w", r.Topic, r.Index, from, err)
	}
	if r.Fetch == 0 {
		if r.Fetch, err = r.fetchVersion(ctx); err != nil {
			return fail(err)
		}
	}
	req := kmsg.NewPtrFetchRequest()
	req.Version = r.Fetch
	req.MaxBytes, req.SessionEpoch = fetchBytes, -1
	part := kmsg.NewFetchRequestTopicPartition()
	part.Partition, part.FetchOffset, part.PartitionMaxBytes = r.Index, from, fetchBytes
	req.Topics = []kmsg.FetchRequestTopic{{Topic: r.Topic, Partitions: []kmsg.FetchRequestTopicPartition{part}}}
	answer, err := r.withinQuota(ctx, req)
	if err != nil {
		return fail(err)
	}
	for _, t := range answer.Topics {
		for _, p := range t.Partitions {
			if t.Topic != r.Topic || p.Partition != r.Index {
				continue
			}
			if p.ErrorCode != 0 {
				return fail(sarama.KError(p.ErrorCode))
			}
			r.end = p.HighWatermark
			return max(from, headers(p.RecordBatches, each)), nil
		}
	}
	return fail(sarama.ErrIncompleteResponse)
}

// quotaWindow is a little more than the time over which Kafka measures a quota by default.
const quotaWindow = 12 * time.Second

// withinQuota sends a Fetch request. A reader that is over its quota gets an answer without topics
// (KIP-219), so it asks again. The broker itself delays that request.
func (r *Reader) withinQuota(ctx context.Context, req *kmsg.FetchRequest) (*kmsg.FetchResponse, error) {
	for began := time.Now(); ; time.Sleep(searchPause) {
		answer, err := r.Ask(ctx, req)
		if err != nil {
			return nil, err
		}
		if told := answer.(*kmsg.FetchResponse); len(told.Topics) > 0 || told.ThrottleMillis <= 0 || time.Since(began) > quotaWindow {
			return told, nil
		}
	}
}

// headers calls each for every complete batch, and returns the offset behind the last one.
func headers(batches []byte, each func(*wire.BatchHeader, []byte)) (behind int64) {
	const before = 12 // size of the base offset and the length, which the length doesn't include
	for len(batches) >= before {
		size := before + int64(int32(binary.BigEndian.Uint32(batches[8:])))
		if size <= before || size > int64(len(batches)) {
			break // a broker may cut off the last batch
		}
		behind = int64(binary.BigEndian.Uint64(batches)) + 1
		// Compaction removes records, so the count may be too low.
		if h, problem := wire.PeekBatch(batches[:size]); problem == wire.BatchOK || problem == wire.BatchBadCount && h.LastOffsetDelta >= 0 {
			behind += int64(h.LastOffsetDelta)
			each(&h, batches[:size])
		}
		batches = batches[size:]
	}
	return behind
}

// HeaderAt returns the header of the batch that holds an offset, nil if the log has none.
func (r *Reader) HeaderAt(ctx context.Context, offset int64) (header *wire.BatchHeader, err error) {
	version, err := r.fetchVersion(ctx)
	if err != nil {
		return nil, err
	}
	req, part := kmsg.NewPtrFetchRequest(), kmsg.NewFetchRequestTopicPartition()
	req.Version, req.MaxBytes = version, 1 // a broker sends the first batch, however large it is
	part.Partition, part.FetchOffset, part.PartitionMaxBytes = r.Index, offset, 1
	req.Topics = []kmsg.FetchRequestTopic{{Topic: r.Topic, Partitions: []kmsg.FetchRequestTopicPartition{part}}}
	answer, err := r.Ask(ctx, req)
	if err != nil {
		return nil, err
	}
	for _, t := range answer.(*kmsg.FetchResponse).Topics {
		for _, p := range t.Partitions {
			if code := sarama.KError(p.ErrorCode); code != sarama.ErrNoError && code != sarama.ErrOffsetOutOfRange {
				return nil, code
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
