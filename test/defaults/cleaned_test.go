package defaults

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/internal/kafka/wire"
	"github.com/oncegate/oncegate/test/kit/batches"
	"github.com/oncegate/oncegate/test/kit/kafka"
)

// A cleaned topic has one partition, with three segments. Three producers without idempotence write it:
//
//	segment 1: large values | a small value of the second producer | one of the third
//	segment 2: large values, which replace both small ones
//	segment 3: large values; the newest segment is never cleaned
//
// If the small values had producer ids, the cleaner leaves two empty batches at the end of the first segment. A Fetch
// returns no more than one segment, so a consumer gets a response with nothing else. Two segments don't fit into one, so
// the cleaner never merges them.
const (
	segmentBytes   = 1 << 20 // the least that Kafka allows
	segmentRecords = 20
	largeValue     = 30_000 // bytes
	smallValues    = 2
)

// cleanedOffsets returns the offsets that a cleaned topic still has.
func cleanedOffsets() (all []int64) {
	for offset := range int64(3*segmentRecords + smallValues) {
		if offset < segmentRecords || offset >= segmentRecords+smallValues {
			all = append(all, offset)
		}
	}
	return all
}

// writeToBeCleaned creates a compacted topic, and writes it by way of bootstrap.
func writeToBeCleaned(t *testing.T, cluster *kafka.Cluster, bootstrap []string, topic string) {
	t.Helper()
	cluster.CreateTopic(t, topic, 1, map[string]string{
		"cleanup.policy": "compact", "segment.bytes": fmt.Sprint(segmentBytes), "min.cleanable.dirty.ratio": "0",
	})
	options := []kgo.Opt{kgo.DisableIdempotentWrite(), kgo.DefaultProduceTopic(topic), kgo.ProducerBatchCompression(kgo.NoCompression())}
	writeSegment := func(firstKey int) {
		var all []*kgo.Record
		for n := range segmentRecords {
			all = append(all, kgo.KeyStringRecord(fmt.Sprint(firstKey+n), strings.Repeat("x", largeValue)))
		}
		// One batch, since a segment ends only between batches.
		newClient := func(more ...kgo.Opt) *kgo.Client { return connect(t, bootstrap, append(more, options...)...) }
		must(t, batches.Send(t.Context(), newClient, all...))
	}
	writeSegment(0)
	for n := range smallValues { // these producers stay connected, so that they can't share a producer id
		must(t, connect(t, bootstrap, options...).ProduceSync(t.Context(), kgo.KeyStringRecord(fmt.Sprint(segmentRecords+n), "old")).FirstErr())
	}
	writeSegment(segmentRecords)
	writeSegment(2 * segmentRecords)
}

// awaitCleaner waits until the small values are gone, and returns how many empty batches are left in their place.
func awaitCleaner(t *testing.T, cluster *kafka.Cluster, topic string) (empty int) {
	t.Helper()
	ids, err := cluster.Admin().ListTopics(t.Context(), topic)
	must(t, err)
	part := kmsg.NewFetchRequestTopicPartition()
	part.PartitionMaxBytes = segmentBytes
	req := kmsg.NewPtrFetchRequest()
	req.Topics = []kmsg.FetchRequestTopic{{Topic: topic, TopicID: ids[topic].ID, Partitions: []kmsg.FetchRequestTopicPartition{part}}}
	eventually(t, "cleaning "+topic, func(ctx context.Context) error {
		resp, err := cluster.Request(ctx, req)
		if err != nil {
			return err
		}
		got := resp.(*kmsg.FetchResponse).Topics[0].Partitions[0]
		if err := kerr.ErrorForCode(got.ErrorCode); err != nil {
			return err
		}
		records := int32(0)
		empty = 0
		for b, rest, ok := wire.CutBatch(got.RecordBatches); ok; b, rest, ok = wire.CutBatch(rest) {
			h, _ := wire.PeekBatch(b)
			records += h.RecordCount
			if h.RecordCount == 0 {
				empty++
			}
		}
		if records != segmentRecords {
			return fmt.Errorf("the first segment has %d records", records)
		}
		return nil
	})
	return empty
}
