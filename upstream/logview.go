package upstream

import (
	"context"

	"github.com/oncegate/oncegate/internal/logs"
	"github.com/oncegate/oncegate/internal/wire"
)

// LogView looks at a partition's log over somebody else's connection to its leader, and so with
// that connection's rights.
type LogView struct{ r logs.Reader }

// ViewLog returns a view of a log. ask must ask the partition's leader.
func ViewLog(ask Ask, topic string, index int32) *LogView {
	return &LogView{logs.Reader{Ask: ask, Topic: topic, Index: index}}
}

// Compacts reports whether the topic is compacted. told is false if the broker does not say.
func (v *LogView) Compacts(ctx context.Context) (compacts, told bool, err error) {
	return v.r.Compacts(ctx)
}

// Start returns the offset of the log's first record.
func (v *LogView) Start(ctx context.Context) (int64, error) { return v.r.Start(ctx) }

// End returns the offset of the log's next record. It counts what only the leader has, if the
// broker tells that.
func (v *LogView) End(ctx context.Context) (int64, error) { return v.r.End(ctx) }

// HeaderAt returns the header of the batch that holds an offset, nil if the broker does not send
// it at once.
func (v *LogView) HeaderAt(ctx context.Context, offset int64) (header *wire.BatchHeader, err error) {
	return v.r.HeaderAt(ctx, offset)
}

// Read calls each for the batches from an offset on, and returns the offset after the last one.
// It stops at end or after so many reads of 1 MiB, and skips what Kafka has deleted.
func (v *LogView) Read(ctx context.Context, from, end int64, reads int, each func(*wire.BatchHeader, []byte)) (behind int64, err error) {
	return v.r.ReadUpTo(ctx, from, end, reads, each)
}
