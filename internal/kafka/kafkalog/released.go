package kafkalog

import (
	"context"
	"fmt"

	"github.com/IBM/sarama"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/internal/kafka/produceerr"
)

// Only the deprecated names of upstream and proxy/outcome use this file. The product writes through proxy/internal/writer.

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
		const withZstd = 7 // Kafka 2.1
		req := r.produceRequest(max(withZstd, version), kmsg.ProduceRequestTopicPartition{Partition: r.Index, Records: batch})
		a.Resent = a.Sent
		a.Sent = true
		a.Response, err = Produced(r.Ask(ctx, req))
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
