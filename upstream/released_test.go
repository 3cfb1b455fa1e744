package upstream

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/internal/kafka/kafkalog"
	"github.com/oncegate/oncegate/internal/kafka/wire"
	"github.com/oncegate/oncegate/test/kit/batches"
	"github.com/oncegate/oncegate/test/kit/fake"
)

// A program of an earlier release writes a batch with an errand, and finds it in each way.
func TestReleasedErrands(t *testing.T) {
	fake.InBubble(t, func(t *testing.T) {
		k := fake.Start(t, kfake.NumBrokers(1), kfake.SeedTopics(1, "orders"))
		cfg, _ := configFor(t, k.ListenAddrs()...)
		c := run(t, cfg)
		ready(t, c)
		var errands Errands
		defer errands.Close()
		e, ctx := errands.To(c, "orders", 0), t.Context()

		const id = 7
		header := batches.Plain()
		header.ProducerID, header.ProducerEpoch, header.FirstSequence = id, 0, 0
		batch := batches.Of(header, kmsg.Record{}, kmsg.Record{})
		if a, err := e.Append(ctx, batch); err != nil || a.Code != 0 || a.Offset != 0 || !a.Sent || a.Resent || a.Whole == nil {
			t.Fatalf("Append: %+v, %v", a, err)
		}
		if end, err := e.End(ctx); end != 2 || err != nil {
			t.Errorf("End: %d, %v", end, err)
		}
		if _, found, err := e.FindBatch(ctx, id, 0, 0, 0, time.Time{}); found == nil || err != nil {
			t.Errorf("FindBatch has not found the batch: %v", err)
		}
		if _, found, err := e.FindBatchNow(ctx, id, 0, 0, 0, time.Time{}); found == nil || err != nil {
			t.Errorf("FindBatchNow has not found the batch: %v", err)
		}
		if _, found, err := e.Glance(ctx, id, 0, 0, 0); found == nil || err != nil {
			t.Errorf("Glance has not found the batch: %v", err)
		}
		if _, found, err := e.Glance(ctx, id, 0, 2, 0); found != nil || err != nil {
			t.Errorf("Glance has found a batch that nobody wrote: %v", err)
		}
		// The fake broker itself describes only producers in transactions.
		k.ControlKey(int16(kmsg.DescribeProducers), func(req kmsg.Request) (kmsg.Response, error, bool) {
			resp := req.ResponseKind().(*kmsg.DescribeProducersResponse)
			part := kmsg.DescribeProducersResponseTopicPartition{ActiveProducers: []kafkalog.Producer{{ProducerID: id, LastSequence: 1}}}
			resp.Topics = []kmsg.DescribeProducersResponseTopic{{Topic: "orders", Partitions: []kmsg.DescribeProducersResponseTopicPartition{part}}}
			return resp, nil, true
		})
		if last, err := e.LastBatch(ctx, id); last == nil || last.Last != 1 || err != nil {
			t.Errorf("LastBatch: %+v, %v", last, err)
		}
		if all, err := e.LastBatches(ctx, id, time.Time{}, 1<<20); len(all) != 1 || err != nil {
			t.Errorf("LastBatches: %d, %v", len(all), err)
		}
		second := wire.BatchHeader{ProducerID: id, BaseSequence: 1, BaseTimestamp: -1}
		if found, at, err := c.FindAround(ctx, "orders", 0, &second); found == nil || at != 1 || err != nil {
			t.Errorf("FindAround: index %d, %v", at, err)
		}
	})
}
