package kafkalog

import (
	"context"
	"encoding/binary"
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/IBM/sarama"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/dedup/emulate"
	"github.com/oncegate/oncegate/dedup/resolver"
	"github.com/oncegate/oncegate/internal/kafka/wire"
	"github.com/oncegate/oncegate/test/kit/batches"
)

// broker has one batch with one record in each partition.
type broker struct {
	batch    []byte
	room     int  // how many batches fit into a response
	follower bool // it leads no partition
}

func (b *broker) ask(_ context.Context, req kmsg.Request) (kmsg.Response, error) {
	switch req := req.(type) {
	case *kmsg.ListOffsetsRequest:
		topic := kmsg.ListOffsetsResponseTopic{Topic: "orders"}
		for _, p := range req.Topics[0].Partitions {
			topic.Partitions = append(topic.Partitions, kmsg.ListOffsetsResponseTopicPartition{Partition: p.Partition, Offset: 1})
		}
		return &kmsg.ListOffsetsResponse{Topics: []kmsg.ListOffsetsResponseTopic{topic}}, nil
	case *kmsg.ProduceRequest:
		topic := kmsg.ProduceResponseTopic{Topic: "orders"}
		for _, p := range slices.Backward(req.Topics[0].Partitions) {
			topic.Partitions = append(topic.Partitions, kmsg.ProduceResponseTopicPartition{Partition: p.Partition})
		}
		return &kmsg.ProduceResponse{Topics: []kmsg.ProduceResponseTopic{topic}}, nil
	case *kmsg.FetchRequest:
		topic := kmsg.FetchResponseTopic{Topic: "orders"}
		for n, p := range req.Topics[0].Partitions {
			part := kmsg.FetchResponseTopicPartition{Partition: p.Partition, HighWatermark: 1}
			switch {
			case b.follower && req.Version < fromFollowers:
				part.ErrorCode = wire.NotLeaderOrFollower
			case p.FetchOffset > 0:
			case n < b.room:
				part.RecordBatches = b.batch
			case n == b.room:
				part.RecordBatches = b.batch[:20]
			}
			topic.Partitions = append(topic.Partitions, part)
		}
		return &kmsg.FetchResponse{Topics: []kmsg.FetchResponseTopic{topic}}, nil
	}
	return req.ResponseKind(), nil
}

func stamped(producerID int64, epoch int16, first int32) []byte {
	h := batches.Plain()
	h.ProducerID, h.ProducerEpoch, h.FirstSequence = producerID, epoch, first
	return batches.Of(h, kmsg.Record{Value: []byte("v")})
}

// In a Kafka without idempotence, a batch has a mark instead of its stamp.
func TestEverySearchKnowsMarks(t *testing.T) {
	t.Parallel()
	epoch, sequence := emulate.Batch{ProducerID: 7, First: 3}.Mark()
	for _, reach := range []resolver.Reach{resolver.Awaited, resolver.Written, resolver.Committed} {
		b := &broker{batch: stamped(-1, epoch, sequence), room: 1}
		r := Reader{Ask: b.ask, Topic: "orders"}
		found, err := r.Find(t.Context(), Search{ProducerID: 7, BaseSequence: 3, Reach: reach})
		if found.Batch == nil || err != nil {
			t.Errorf("reach %d: not found; %v", reach, err)
		}
	}
}

// A client's connection may lead to a follower. What that shows is stored. What it lacks may be, too.
func TestSearchAtAFollower(t *testing.T) {
	t.Parallel()
	b := &broker{batch: stamped(7, 0, 3), room: 1, follower: true}
	log := (&ClientConn{Ask: b.ask}).Log("orders", 0)
	found, err := log.Find(t.Context(), Search{ProducerID: 7, BaseSequence: 3, Reach: resolver.Committed})
	if found.Batch == nil || err != nil {
		t.Errorf("a batch that it has is not found; %v", err)
	}
	_, err = log.Find(t.Context(), Search{ProducerID: 7, BaseSequence: 4, Reach: resolver.Committed})
	if !errors.Is(err, sarama.ErrNotLeaderForPartition) {
		t.Errorf("the error for another batch is %v", err)
	}
}

// longLog has 100 batches, of which each Fetch returns one. A batch's offset is also its sequence number and its timestamp.
type longLog struct {
	reads int
	code  int16 // for ListOffsets
	more  int64 // further batches
}

func (l *longLog) ask(_ context.Context, req kmsg.Request) (kmsg.Response, error) {
	switch req := req.(type) {
	case *kmsg.ListOffsetsRequest:
		parts := []kmsg.ListOffsetsResponseTopicPartition{{Offset: req.Topics[0].Partitions[0].Timestamp, ErrorCode: l.code}}
		return &kmsg.ListOffsetsResponse{Topics: []kmsg.ListOffsetsResponseTopic{{Topic: "orders", Partitions: parts}}}, nil
	case *kmsg.FetchRequest:
		l.reads++
		offset := req.Topics[0].Partitions[0].FetchOffset
		batch := stamped(7, 0, int32(offset))
		binary.BigEndian.PutUint64(batch, uint64(offset))
		parts := []kmsg.FetchResponseTopicPartition{{HighWatermark: 100 + l.more, RecordBatches: batch}}
		return &kmsg.FetchResponse{Topics: []kmsg.FetchResponseTopic{{Topic: "orders", Partitions: parts}}}, nil
	}
	return req.ResponseKind(), nil
}

// A search is short if the batch is where its timestamp says, or near the end. A wrong timestamp hides nothing.
func TestSearchTriesLikelyPlacesFirst(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		offset, likely int64
		code           int16
		reads          int
	}{
		"the right time":                      {offset: 50, likely: 50, reads: 2},
		"a little early":                      {offset: 50, likely: 48, reads: 4},
		"near the end":                        {offset: 98, reads: 3},
		"near the end, with an old timestamp": {offset: 98, likely: 10, reads: 3 + likelyReads},
		"much too early":                      {offset: 50, likely: 10, reads: 51 + 2*likelyReads},
		"too late":                            {offset: 50, likely: 51, reads: 51 + 2*likelyReads},
		"Kafka won't say":                     {offset: 50, likely: 50, code: int16(sarama.ErrLeaderNotAvailable), reads: 51 + likelyReads},
	} {
		log := &longLog{code: c.code}
		r := Reader{Ask: log.ask, Topic: "orders"}
		found, err := r.Find(t.Context(), Search{ProducerID: 7, BaseSequence: int32(c.offset), Likely: time.UnixMilli(c.likely), Reach: resolver.Committed})
		if found.Offset != c.offset || err != nil || log.reads != c.reads {
			t.Errorf("%s: offset %d after %d reads; %v", name, found.Offset, log.reads, err)
		}
	}
}

// A search that ends at its limit does not show that the batch is missing.
func TestSearchLimitIsAnError(t *testing.T) {
	t.Parallel()
	for more, want := range map[int64]error{0: nil, 10 * searchReads: ErrTooMuch} {
		r := Reader{Ask: (&longLog{more: more}).ask, Topic: "orders"}
		found, err := r.Find(t.Context(), Search{ProducerID: 8, Reach: resolver.Committed})
		if found.Batch != nil || !errors.Is(err, want) {
			t.Errorf("%d more batches: found %v, and the error is %v", more, found, err)
		}
	}
}
