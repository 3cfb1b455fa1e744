package kafkalog

import (
	"context"
	"time"

	"github.com/IBM/sarama"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// Route leads to a partition's leader: over Oncegate's own connections, or over a client's.
type Route interface {
	// Run calls f with a reader of the partition. If f fails, Run may call it once more with another
	// connection.
	Run(ctx context.Context, f func(*Reader) error) error
	// WithExpectedLeader returns a route that expects this broker to be the leader. If the known leader
	// is another one, the route asks for the leader again. A negative id names no broker.
	WithExpectedLeader(broker int32) Route
}

// Log is a partition's log, read over a Route.
type Log struct{ route Route }

// LogOver returns the log to which a route leads.
func LogOver(route Route) Log { return Log{route} }

// Run calls f with a reader of the log, as Route.Run does.
func (l Log) Run(ctx context.Context, f func(*Reader) error) error { return l.route.Run(ctx, f) }

// WithExpectedLeader returns a log that expects this broker to be the leader. See Route.WithExpectedLeader.
func (l Log) WithExpectedLeader(broker int32) Log { return Log{l.route.WithExpectedLeader(broker)} }

// Find returns the batch that fills a slot. It is nil if the search has not found one.
func (l Log) Find(ctx context.Context, s Search) (found Found, err error) {
	err = l.Run(ctx, func(r *Reader) error {
		found, err = r.Find(ctx, s)
		return err
	})
	return found, err
}

// End returns a lower bound for the offset of the next batch.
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
