package kafkalog

import (
	"context"
	"fmt"
	"time"

	"github.com/IBM/sarama"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/internal/kafka/produceerr"
)

// PartitionLog has the operations that write a batch into a slot and read it back.
type PartitionLog interface {
	// Append writes a batch with acks=all. The batch must have a producer id, since it may be sent twice,
	// and may arrive even if Append fails.
	Append(ctx context.Context, batch []byte) (Appended, error)
	// Find returns the batch that fills a slot. It is nil if the search has not found one.
	Find(ctx context.Context, s Search) (Found, error)
	// End returns a lower bound for the offset of the next batch.
	End(ctx context.Context) (int64, error)
}

// Route leads to a partition's leader: over Oncegate's own connections, or over a client's.
type Route interface {
	// Run calls f with a reader of the partition. If f fails, Run may call it once more with another
	// connection.
	Run(ctx context.Context, f func(*Reader) error) error
	// Believing returns a route that expects this broker to be the leader. If the known leader is
	// another one, the route asks for the leader again. A negative id names no broker.
	Believing(broker int32) Route
}

// Log implements PartitionLog over a Route.
type Log struct{ route Route }

// LogOver returns the log to which a route leads.
func LogOver(route Route) Log { return Log{route} }

// Run calls f with a reader of the log, as Route.Run does.
func (l Log) Run(ctx context.Context, f func(*Reader) error) error { return l.route.Run(ctx, f) }

// Believing returns a log that expects this broker to be the leader. See Route.Believing.
func (l Log) Believing(broker int32) Log { return Log{l.route.Believing(broker)} }

// Appended is the result of an Append.
type Appended struct {
	// Response has one partition. It is nil if the last copy got no response.
	Response *kmsg.ProduceResponse
	Sent     bool // a copy went out, so it may be stored even if Append has failed
	Resent   bool // an earlier copy went out too, so an error does not prove that the batch is not stored
	Lost     bool // a copy got no response
}

// Partition returns the broker's response for the batch.
func (a Appended) Partition() *kmsg.ProduceResponseTopicPartition {
	return &a.Response.Topics[0].Partitions[0]
}

// Append implements PartitionLog.
func (l Log) Append(ctx context.Context, batch []byte) (a Appended, err error) {
	err = l.Run(ctx, func(r *Reader) error {
		version, err := r.produceVersion(ctx)
		if err != nil {
			return err
		}
		a.Resent = a.Sent
		a.Sent = true
		a.Response, err = Produced(r.Ask(ctx, r.produceRequest(version, batch)))
		if err != nil {
			a.Lost = true
			return fmt.Errorf("can't write to %s/%d: %w", r.Topic, r.Index, err)
		}
		if produceerr.OfCode(a.Partition().ErrorCode).Cause == produceerr.NotLeader {
			return sarama.ErrNotLeaderForPartition // so that the route looks for the leader
		}
		return nil
	})
	if a.Response != nil {
		return a, nil
	}
	return a, err
}

// Find implements PartitionLog.
func (l Log) Find(ctx context.Context, s Search) (found Found, err error) {
	err = l.Run(ctx, func(r *Reader) error {
		found, err = r.Find(ctx, s)
		return err
	})
	return found, err
}

// End implements PartitionLog.
func (l Log) End(ctx context.Context) (offset int64, err error) {
	err = l.Run(ctx, func(r *Reader) error {
		offset, err = r.Offset(ctx, AsConsumer, Newest)
		return err
	})
	return offset, err
}

// MayRead reports whether the route's user has READ on the topic. It finds out by fetching at offset.
func (l Log) MayRead(ctx context.Context, offset int64) (bool, error) {
	err := l.Run(ctx, func(r *Reader) error {
		_, err := r.HeaderAt(ctx, offset)
		return err
	})
	if IsFinal(err) {
		return false, nil
	}
	return err == nil, err
}

// ReplicasTimeout is the time that the followers get to acknowledge a batch.
const ReplicasTimeout = 30 * time.Second

// Versions of Produce.
const (
	withZstd         = 7 // Kafka 2.1
	withRecordErrors = 8 // Kafka 2.4
)

// produceVersion returns the version of Produce for the connection.
func (r *Reader) produceVersion(ctx context.Context) (int16, error) {
	if r.Versions.produce == 0 {
		offered, err := r.Offered(ctx)
		if err != nil {
			return 0, err
		}
		r.Versions.produce = min(max(withZstd, offered[kmsg.Produce].MaxVersion), withRecordErrors)
	}
	return r.Versions.produce, nil
}

// produceRequest returns a request that writes a batch.
func (r *Reader) produceRequest(version int16, batch []byte) *kmsg.ProduceRequest {
	req := kmsg.NewPtrProduceRequest()
	req.Version, req.Acks, req.TimeoutMillis = version, -1, int32(ReplicasTimeout/time.Millisecond)
	one := kmsg.NewProduceRequestTopicPartition()
	one.Partition, one.Records = r.Index, batch
	req.Topics = []kmsg.ProduceRequestTopic{{Topic: r.Topic, Partitions: []kmsg.ProduceRequestTopicPartition{one}}}
	return req
}

// Produced checks the result of a Produce request for one partition. The response has exactly that partition.
func Produced(raw kmsg.Response, err error) (*kmsg.ProduceResponse, error) {
	if err != nil {
		return nil, err
	}
	resp := raw.(*kmsg.ProduceResponse)
	if len(resp.Topics) != 1 || len(resp.Topics[0].Partitions) != 1 {
		return nil, sarama.ErrIncompleteResponse
	}
	return resp, nil
}
