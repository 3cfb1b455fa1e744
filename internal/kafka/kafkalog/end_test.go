package kafkalog

import (
	"context"
	"errors"
	"math"
	"testing"

	"github.com/IBM/sarama"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/dedup/resolver"
	"github.com/oncegate/oncegate/internal/kafka/wire"
)

// hidingLeader refuses every request with a replica id. Its partitions have no batches to show.
type hidingLeader struct {
	committed int64
	ends      []int64 // of each partition
	growth    int64   // with each Fetch
	isNew     bool    // it tells no high watermark yet
	fetchCode int16

	refusals, fetches int
}

func (l *hidingLeader) ask(_ context.Context, req kmsg.Request) (kmsg.Response, error) {
	switch req := req.(type) {
	case *kmsg.ListOffsetsRequest:
		return l.listOffsets(req), nil
	case *kmsg.FetchRequest:
		return l.fetch(req), nil
	}
	return req.ResponseKind(), nil
}

func (l *hidingLeader) listOffsets(req *kmsg.ListOffsetsRequest) kmsg.Response {
	topic := kmsg.ListOffsetsResponseTopic{Topic: "orders"}
	for _, p := range req.Topics[0].Partitions {
		part := kmsg.ListOffsetsResponseTopicPartition{Partition: p.Partition}
		switch {
		case req.ReplicaID != AsConsumer:
			part.ErrorCode = wire.TopicAuthorizationFailed
			l.refusals++
		case p.Timestamp == Oldest:
		case l.isNew:
			part.ErrorCode = wire.LeaderNotAvailable
		default:
			part.Offset = l.committed
		}
		topic.Partitions = append(topic.Partitions, part)
	}
	return &kmsg.ListOffsetsResponse{Topics: []kmsg.ListOffsetsResponseTopic{topic}}
}

func (l *hidingLeader) fetch(req *kmsg.FetchRequest) kmsg.Response {
	l.fetches++
	topic := kmsg.FetchResponseTopic{Topic: "orders"}
	for _, p := range req.Topics[0].Partitions {
		part := kmsg.FetchResponseTopicPartition{Partition: p.Partition, HighWatermark: l.committed, ErrorCode: l.fetchCode}
		switch {
		case req.ReplicaID != AsConsumer:
			part.ErrorCode = wire.TopicAuthorizationFailed
		case p.FetchOffset > l.ends[p.Partition] && l.fetchCode == wire.None:
			part.ErrorCode, part.HighWatermark = wire.OffsetOutOfRange, -1
		}
		topic.Partitions = append(topic.Partitions, part)
		l.ends[p.Partition] += l.growth
	}
	return &kmsg.FetchResponse{Topics: []kmsg.FetchResponseTopic{topic}}
}

func (l *hidingLeader) reader() *Reader {
	return (&ClientConn{Ask: l.ask, Refusal: new(EndRefusal)}).Reader("orders", 0)
}

func TestAHiddenEndIsFound(t *testing.T) {
	t.Parallel()
	for _, ahead := range []int64{0, 1, 2, 16, 17, 18, 1000, 123_456_789} {
		for _, growth := range []int64{0, 1, 5000} {
			for _, isNew := range []bool{false, true} {
				l := &hidingLeader{committed: 100, ends: []int64{100 + ahead}, growth: growth, isNew: isNew}
				end, err := l.reader().End(t.Context())
				if err != nil || end < 100+ahead || end > l.ends[0] || l.fetches > 40 {
					t.Errorf("%d ahead, growth %d, new leader %t: %d after %d fetches, %v", ahead, growth, isNew, end, l.fetches, err)
				}
			}
		}
	}
}

func TestPartitionsShareTheSearchForTheirEnds(t *testing.T) {
	t.Parallel()
	l := &hidingLeader{committed: 7, ends: []int64{7, 7, 7}}
	r := l.reader()
	for _, want := range []int64{7, 7, 50} {
		l.ends[1], l.fetches = want, 0
		ends, err := Ends(t.Context(), r, []int32{0, 1, 2})
		if err != nil || ends[0].Offset != 7 || ends[1].Offset != want || ends[2].Offset != 7 || want == 7 && l.fetches != 1 {
			t.Errorf("%v after %d fetches, %v", ends, l.fetches, err)
		}
	}
	if l.refusals != len(l.ends) {
		t.Errorf("the broker had to refuse %d partitions", l.refusals)
	}
}

func TestAServiceWithoutAnEndHasItsHighWatermark(t *testing.T) {
	t.Parallel()
	l := &hidingLeader{committed: 7, ends: []int64{math.MaxInt64}}
	if end, err := l.reader().End(t.Context()); end != 7 || err != nil {
		t.Errorf("%d, %v", end, err)
	}
}

func TestARefusedQuestionIsNoAnswer(t *testing.T) {
	t.Parallel()
	l := &hidingLeader{committed: 7, ends: []int64{9}, fetchCode: wire.TopicAuthorizationFailed}
	if end, err := l.reader().End(t.Context()); !errors.Is(err, sarama.ErrTopicAuthorizationFailed) {
		t.Errorf("without the right to read: %d, %v", end, err)
	}
	for end, want := range map[int64]error{7: nil, 9: ErrNotCommitted} {
		l := &hidingLeader{committed: 7, ends: []int64{end}}
		_, err := l.reader().Find(t.Context(), Search{ProducerID: 1, From: 7, Reach: resolver.Written, AtLeader: true})
		if !errors.Is(err, want) {
			t.Errorf("a search in a log that ends at %d: %v", end, err)
		}
	}
}
