package audit

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/internal/kafka/kafkaerr"
	"github.com/oncegate/oncegate/internal/kafka/kafkalog"
	"github.com/oncegate/oncegate/internal/kafka/wire"
)

// offsetKind asks a leader for one offset of some partitions.
type offsetKind func(ctx context.Context, leader *kafkalog.Reader, partitions []int32) (map[int32]kafkalog.Answer, error)

var (
	logStart      = listed(kafkalog.Oldest, 0)
	highWatermark = listed(kafkalog.Newest, 0)
	lastStable    = listed(kafkalog.Newest, 1)
)

// listed is an offset that ListOffsets tells a consumer.
func listed(at int64, isolation int8) offsetKind {
	return func(ctx context.Context, leader *kafkalog.Reader, partitions []int32) (map[int32]kafkalog.Answer, error) {
		req := kafkalog.ListOffsetsRequest(leader.Topic, kafkalog.AsConsumer, at, partitions...)
		req.IsolationLevel = isolation
		return kafkalog.OffsetsIn(leader.Ask(ctx, req))
	}
}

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
	all, err := t.offsets(ctx, listed(max(0, millis), 0))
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
		answers = make(map[int32]kafkalog.Answer)
		failure error
	)
	for leader, partitions := range led {
		asking.Go(func() {
			got, err := kind(ctx, t.readerAt(leader), partitions)
			mu.Lock()
			defer mu.Unlock()
			if err != nil {
				failure = fmt.Errorf("offsets of topic %q: broker %d: %w", t.Name, leader, explain(err))
				return
			}
			maps.Copy(answers, got)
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
		if answer.Code != wire.None {
			return nil, t.offsetError(r.Partition, answer.Code)
		}
		all[r.Partition] = answer.Offset
	}
	return all, nil
}

// readerAt asks one broker. The client chooses the versions, and the newer ones of Fetch name a topic by its id.
func (t *Topic) readerAt(broker int32) *kafkalog.Reader {
	return &kafkalog.Reader{Topic: t.Name, Ask: func(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
		if fetch, isFetch := req.(*kmsg.FetchRequest); isFetch {
			fetch.Topics[0].TopicID = t.id
		}
		return t.client.Broker(int(broker)).RetriableRequest(ctx, req)
	}}
}

func (t *Topic) offsetError(partition int32, code int16) error {
	return fmt.Errorf("offsets of topic %q partition %d: %w", t.Name, partition, explain(kafkaerr.FromCode(code)))
}
