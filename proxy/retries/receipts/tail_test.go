package receipts

import (
	"context"
	"testing"
	"testing/synctest"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/dedup/stamp"
	"github.com/oncegate/oncegate/internal/kafka/kafkalog"
	"github.com/oncegate/oncegate/test/kit/batches"
)

// The followers are away, and more lies above the high watermark than one retry may read. It gets no error.
func TestALongTailAboveTheHighWatermark(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		reads := 0
		log := kafkalog.Reader{Topic: "balances", Ask: func(_ context.Context, req kmsg.Request) (kmsg.Response, error) {
			fetch, isFetch := req.(*kmsg.FetchRequest)
			if !isFetch {
				return req.ResponseKind(), nil
			}
			var part kmsg.FetchResponseTopicPartition
			if fetch.ReplicaID != kafkalog.AsConsumer {
				header := batches.Plain()
				header.FirstOffset = fetch.Topics[0].Partitions[0].FetchOffset
				part.RecordBatches = batches.Of(header, kmsg.Record{Value: []byte("a")})
				reads++
			}
			return &kmsg.FetchResponse{Topics: []kmsg.FetchResponseTopic{{Topic: "balances", Partitions: []kmsg.FetchResponseTopicPartition{part}}}}, nil
		}}
		var tail stamp.Tail
		tail.Asked(stamp.Compacts, 2*maxTailMiB)
		if err := New(Config{}).ReadTail(t.Context(), &log, &tail, nil, 0); err != nil || reads != maxTailMiB {
			t.Errorf("after %d reads: %v", reads, err)
		}
	})
}
