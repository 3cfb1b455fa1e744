package kafkalog

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/IBM/sarama"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/internal/kafka/wire"
)

// This file looks into several partitions of one leader with each Fetch, so that a distant broker costs few round trips.

// fetchEach fetches up to size bytes at an offset of each partition. Only the first that has a batch sends it whatever its size.
func (r *Reader) fetchEach(ctx context.Context, offsets map[int32]int64, size int32) (map[int32]kmsg.FetchResponseTopicPartition, error) {
	req, err := r.request(ctx, 0, size)
	if err != nil {
		return nil, err
	}
	req.MaxBytes = fetchBytes
	topic := &req.Topics[0]
	part := topic.Partitions[0]
	topic.Partitions = nil
	for _, index := range slices.Sorted(maps.Keys(offsets)) {
		part.Partition, part.FetchOffset = index, offsets[index]
		topic.Partitions = append(topic.Partitions, part)
	}
	resp, err := r.withinQuota(ctx, req)
	if err != nil {
		return nil, err
	}
	answers := make(map[int32]kmsg.FetchResponseTopicPartition)
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			answers[p.Partition] = p
		}
	}
	return answers, nil
}

// HeadersFrom returns the headers of a few batches from an offset on, for each partition that shows any. It fails
// if the leader refuses a partition for now. One that it refuses for good shows none.
func HeadersFrom(ctx context.Context, r *Reader, offsets map[int32]int64) (map[int32][]*wire.BatchHeader, error) {
	// A batch beyond the size comes only for the first partition. So the size grows with the batches, or each partition would
	// cost a round trip.
	const usualBatch = 16 << 10
	found, left := make(map[int32][]*wire.BatchHeader), maps.Clone(offsets)
	for before := -1; len(left) > 0 && len(found) > before; {
		before = len(found)
		answers, err := r.fetchEach(ctx, left, max(usualBatch, r.largestBatch))
		if err != nil {
			return nil, err
		}
		for index, p := range answers {
			if p.ErrorCode != wire.None && p.ErrorCode != wire.OffsetOutOfRange && !IsFinal(sarama.KError(p.ErrorCode)) {
				return nil, fmt.Errorf("can't read %s/%d: %w", r.Topic, index, sarama.KError(p.ErrorCode))
			}
			headers(p.RecordBatches, func(h *wire.BatchHeader, batch []byte) {
				r.largestBatch = max(r.largestBatch, int32(len(batch)))
				found[index] = append(found[index], h)
				delete(left, index)
			})
		}
	}
	return found, nil
}
