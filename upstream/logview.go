package upstream

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/IBM/sarama"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/internal/wire"
)

// LogView looks at a partition's log over somebody else's connection to its leader, and so with
// that connection's rights.
type LogView struct{ r logReader }

// ViewLog returns a view of a log. ask must ask the partition's leader.
func ViewLog(ask Ask, topic string, index int32) *LogView {
	return &LogView{logReader{ask: ask, topic: topic, index: index}}
}

// IsFinal reports whether a broker has refused a question in a way that asking again won't change.
func IsFinal(err error) bool {
	var code sarama.KError
	return errors.As(err, &code) && !kerr.IsRetriable(kerr.ErrorForCode(int16(code)))
}

// Compacts reports whether the topic is compacted (DescribeConfigs; needs DESCRIBE_CONFIGS on the
// topic). told is false if the broker does not say.
func (v *LogView) Compacts(ctx context.Context) (compacts, told bool, err error) {
	const policy = "cleanup.policy"
	answer, err := v.r.ask(ctx, AboutSettings([]string{v.r.topic}, policy))
	if err != nil {
		return false, false, err
	}
	for _, r := range answer.(*kmsg.DescribeConfigsResponse).Resources {
		if err := sarama.KError(r.ErrorCode); r.ErrorCode != 0 && !IsFinal(err) {
			return false, false, fmt.Errorf("can't get the settings of %s: %w", v.r.topic, err)
		}
		for _, one := range r.Configs {
			if one.Name == policy && one.Value != nil {
				return strings.Contains(*one.Value, "compact"), true, nil
			}
		}
	}
	return false, false, nil
}

// Start returns the offset of the log's first record. Everybody who may write may ask for it.
func (v *LogView) Start(ctx context.Context) (int64, error) {
	return v.r.offset(ctx, aConsumer, oldest)
}

// End returns the offset of the log's next record. It counts what only the leader has, if the
// broker tells that: with acks=1, such records are acknowledged.
func (v *LogView) End(ctx context.Context) (int64, error) {
	end, err := v.r.offset(ctx, aReplica, newest)
	if IsFinal(err) {
		return v.r.offset(ctx, aConsumer, newest)
	}
	return end, err
}

// HeaderAt returns the header of the batch that holds an offset, nil if the log has none.
func (v *LogView) HeaderAt(ctx context.Context, offset int64) (header *wire.BatchHeader, err error) {
	version, err := v.r.fetchVersion(ctx)
	if err != nil {
		return nil, err
	}
	req, part := kmsg.NewPtrFetchRequest(), kmsg.NewFetchRequestTopicPartition()
	req.Version, req.MaxBytes = version, 1 // a broker sends the first batch, however large it is
	part.Partition, part.FetchOffset, part.PartitionMaxBytes = v.r.index, offset, 1
	req.Topics = []kmsg.FetchRequestTopic{{Topic: v.r.topic, Partitions: []kmsg.FetchRequestTopicPartition{part}}}
	answer, err := v.r.ask(ctx, req)
	if err != nil {
		return nil, err
	}
	for _, t := range answer.(*kmsg.FetchResponse).Topics {
		for _, p := range t.Partitions {
			if code := sarama.KError(p.ErrorCode); code != sarama.ErrNoError && code != sarama.ErrOffsetOutOfRange {
				return nil, code
			}
			headers(p.RecordBatches, func(h *wire.BatchHeader, _ []byte) {
				if h.BaseOffset <= offset {
					header = h
				}
			})
		}
	}
	return header, nil
}

// Read calls each for the batches from an offset on, and returns the offset behind the last one.
// It reads at least once, and stops at end or after so many reads of 1 MiB. It skips what Kafka has
// deleted. If the followers lag behind end, the error is ErrNotCommitted.
func (v *LogView) Read(ctx context.Context, from, end int64, reads int, each func(*wire.BatchHeader, []byte)) (behind int64, err error) {
	for paused := 0; reads > 0; {
		behind, err := v.r.committed(ctx, from, each)
		if errors.Is(err, sarama.ErrOffsetOutOfRange) {
			if behind, err = v.Start(ctx); behind <= from { // the log ends before from
				return from, err
			}
		}
		switch {
		case err != nil:
			return from, err
		case behind >= end || behind == from && v.r.end >= end:
			return behind, nil
		case behind > from:
			from, paused, reads = behind, 0, reads-1
		case paused == mostPauses:
			return from, fmt.Errorf("can't read %s/%d to its end: %w", v.r.topic, v.r.index, ErrNotCommitted)
		default:
			paused++
			sleep(ctx, searchPause)
		}
	}
	return from, nil
}
