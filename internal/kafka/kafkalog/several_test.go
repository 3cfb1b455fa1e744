package kafkalog

import (
	"context"
	"encoding/binary"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// Kafka sends a batch that is larger than the asked size only for the first partition.
func TestLargeBatchesOfManyPartitionsCostFewRoundTrips(t *testing.T) {
	t.Parallel()
	batch := make([]byte, 30<<10)
	binary.BigEndian.PutUint32(batch[8:], uint32(len(batch)-12))
	batch[16], batch[60] = 2, 1 // magic, records
	fetches := 0
	r := &Reader{Topic: "payments", Versions: Versions{fetch: 10}}
	r.Ask = func(_ context.Context, req kmsg.Request) (kmsg.Response, error) {
		fetches++
		topic := kmsg.FetchResponseTopic{Topic: r.Topic}
		for i, asked := range req.(*kmsg.FetchRequest).Topics[0].Partitions {
			part := kmsg.FetchResponseTopicPartition{Partition: asked.Partition}
			if i == 0 || int(asked.PartitionMaxBytes) >= len(batch) {
				part.RecordBatches = batch
			}
			topic.Partitions = append(topic.Partitions, part)
		}
		return &kmsg.FetchResponse{Topics: []kmsg.FetchResponseTopic{topic}}, nil
	}
	offsets := make(map[int32]int64)
	for index := range int32(20) {
		offsets[index] = 0
	}
	if found, err := HeadersFrom(t.Context(), r, offsets); len(found) != len(offsets) || fetches != 2 {
		t.Errorf("%d fetches show %d partitions: %v", fetches, len(found), err)
	}
}
