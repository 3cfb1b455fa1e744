package audit

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/internal/kafka/kafkaerr"
	"github.com/oncegate/oncegate/internal/kafka/kafkalog"
	"github.com/oncegate/oncegate/internal/kafka/wire"
)

// offsetKind says which offset of a partition is asked for.
type offsetKind struct {
	replica   int32
	at        int64
	isolation int8
}

var (
	logStart      = offsetKind{replica: kafkalog.AsConsumer, at: kafkalog.Oldest}
	highWatermark = offsetKind{replica: kafkalog.AsConsumer, at: kafkalog.Newest}
	lastStable    = offsetKind{replica: kafkalog.AsConsumer, at: kafkalog.Newest, isolation: 1}
	logEnd        = offsetKind{replica: kafkalog.AsReplica, at: kafkalog.Newest}
)

// highWatermarks gives the replicas a moment to reach some offsets. On a busy topic, they are always a little behind.
func (t *Topic) highWatermarks(ctx context.Context, written map[int32]int64) (map[int32]int64, error) {
	all, err := t.offsets(ctx, highWatermark)
	if err != nil || !slices.ContainsFunc(t.Ranges, func(r Range) bool { return all[r.Partition] < written[r.Partition] }) {
		return all, err
	}
	time.Sleep(200 * time.Millisecond)
	return t.offsets(ctx, highWatermark)
}

// offsetsAt returns the offsets of the first records that are not older than a time, or else the ends.
func (t *Topic) offsetsAt(ctx context.Context, millis int64, ends map[int32]int64) (map[int32]int64, error) {
	all, err := t.offsets(ctx, offsetKind{replica: kafkalog.AsConsumer, at: max(0, millis)})
	for partition, offset := range all {
		if offset < 0 {
			all[partition] = ends[partition]
		}
	}
	return all, err
}

// offsets returns an offset for each partition in Ranges. It does not use kadm, which would look for the leaders itself.
func (t *Topic) offsets(ctx context.Context, kind offsetKind) (map[int32]int64, error) {
	led := make(map[int32][]int32)
	for _, r := range t.Ranges {
		leader := t.leaders[r.Partition]
		if leader < 0 {
			return nil, t.offsetError(r.Partition, wire.LeaderNotAvailable)
		}
		led[leader] = append(led[leader], r.Partition)
	}
	var (
		asking  sync.WaitGroup
		mu      sync.Mutex
		answers = make(map[int32]kmsg.ListOffsetsResponseTopicPartition)
		failure error
	)
	for leader, partitions := range led {
		asking.Go(func() {
			req := kafkalog.ListOffsetsRequest(t.Name, kind.replica, kind.at, partitions...)
			req.IsolationLevel = kind.isolation
			resp, err := t.client.Broker(int(leader)).RetriableRequest(ctx, req)
			mu.Lock()
			defer mu.Unlock()
			if err != nil {
				failure = fmt.Errorf("offsets of topic %q: broker %d: %w", t.Name, leader, explain(err))
				return
			}
			for _, topic := range resp.(*kmsg.ListOffsetsResponse).Topics {
				for _, p := range topic.Partitions {
					answers[p.Partition] = p
				}
			}
		})
	}
	asking.Wait()
	if failure != nil {
		return nil, failure
	}
	all := make(map[int32]int64)
	for _, r := range t.Ranges {
		answer, ok := answers[r.Partition]
		if !ok {
			return nil, fmt.Errorf("offsets of topic %q: the broker left out partition %d", t.Name, r.Partition)
		}
		if answer.ErrorCode != wire.None {
			return nil, t.offsetError(r.Partition, answer.ErrorCode)
		}
		all[r.Partition] = answer.Offset
	}
	return all, nil
}

func (t *Topic) offsetError(partition int32, code int16) error {
	return fmt.Errorf("offsets of topic %q partition %d: %w", t.Name, partition, explain(kafkaerr.FromCode(code)))
}
