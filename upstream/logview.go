package upstream

import (
	"context"
	"errors"

	"github.com/IBM/sarama"

	"github.com/oncegate/oncegate/internal/wire"
	"github.com/oncegate/oncegate/upstream/internal/logs"
)

// LogView looks at a partition's log over somebody else's connection to its leader, and so with
// that connection's rights.
type LogView struct{ r logs.Reader }

// ViewLog returns a view of a log. ask must ask the partition's leader.
func ViewLog(ask Ask, topic string, index int32) *LogView {
	return &LogView{logs.Reader{Ask: ask, Topic: topic, Index: index}}
}

// IsFinal reports whether a broker has refused a question in a way that asking again won't change.
func IsFinal(err error) bool { return logs.IsFinal(err) }

// Compacts reports whether the topic is compacted (DescribeConfigs; needs DESCRIBE_CONFIGS on the
// topic). told is false if the broker does not say.
func (v *LogView) Compacts(ctx context.Context) (compacts, told bool, err error) {
	return v.r.Compacts(ctx)
}

// Start returns the offset of the log's first record. Everybody who may write may ask for it.
func (v *LogView) Start(ctx context.Context) (int64, error) { return v.r.Start(ctx) }

// End returns the offset of the log's next record. It counts what only the leader has, if the
// broker tells that: with acks=1, such records are acknowledged.
func (v *LogView) End(ctx context.Context) (int64, error) { return v.r.End(ctx) }

// HeaderAt returns the header of the batch that holds an offset, nil if the broker does not send
// it at once.
func (v *LogView) HeaderAt(ctx context.Context, offset int64) (header *wire.BatchHeader, err error) {
	return v.r.HeaderAt(ctx, offset)
}

// Read calls each for the batches from an offset on, and returns the offset behind the last one.
// It reads at least once, and stops at end or after so many reads of 1 MiB. It skips what Kafka has
// deleted. If the followers lag behind end, the error is ErrNotCommitted.
func (v *LogView) Read(ctx context.Context, from, end int64, reads int, each func(*wire.BatchHeader, []byte)) (behind int64, err error) {
	if reads <= 0 {
		return from, nil
	}
	behind, err = v.r.Read(ctx, logs.Span{From: from, End: max(0, end), Reads: reads, Patience: logs.UsualPatience, SkipDeleted: true}, each)
	if errors.Is(err, logs.ErrTooMuch) || errors.Is(err, sarama.ErrOffsetOutOfRange) {
		err = nil
	}
	return behind, err
}
