package inbox

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/IBM/sarama"

	"github.com/oncegate/oncegate/internal/kafka/kafkaerr"
	"github.com/oncegate/oncegate/internal/kafka/kafkalog"
	"github.com/oncegate/oncegate/internal/kafka/leaders"
	"github.com/oncegate/oncegate/internal/kafka/wire"
	"github.com/oncegate/oncegate/internal/skipped/inbox/ledger"
)

// clientID lets a broker's quotas and logs tell these reads from others.
const clientID = "oncegate-open-conflicts"

// witnessEach limits for how long a former leader that still names itself can hide new letters.
const witnessEach = 12 * time.Second

// letterTopic asks the brokers about a dead-letter topic.
type letterTopic struct {
	name        string
	brokers     kafkalog.Brokers
	client      kafkalog.LeaderClient
	witnessedAt time.Time
	mayRead     bool // a Fetch has succeeded
}

// letterLog is one of its partitions.
type letterLog struct {
	partition  int32
	leader     string
	start, end int64
}

// survey returns the topic's id and partitions.
func (t *letterTopic) survey(ctx context.Context) (id [16]byte, logs []letterLog, err error) {
	t.client.Sweep(time.Now())
	q := leaders.Question{Topic: t.name, NeedsWitness: time.Since(t.witnessedAt) > witnessEach}
	if q.NeedsWitness {
		t.witnessedAt = time.Now()
	}
	found, err := t.brokers.LookUp(ctx, q)
	if errors.Is(err, sarama.ErrUnknownTopicOrPartition) {
		return id, nil, nil
	}
	if err != nil {
		return id, nil, err
	}
	led := make(map[string][]int32)
	for i, leader := range found.Leaders {
		if leader.Addr == "" {
			return id, nil, fmt.Errorf("partition %d: %w", i, sarama.ErrLeaderNotAvailable)
		}
		led[leader.Addr] = append(led[leader.Addr], int32(i))
	}
	logs = make([]letterLog, len(found.Leaders))
	for addr, partitions := range led {
		err := kafkalog.RunAt(ctx, &t.client, t.brokers, t.name, addr, func(leader *kafkalog.Reader) error {
			starts, err := listOffsets(ctx, leader, kafkalog.Oldest, partitions)
			if err != nil {
				return err
			}
			ends, err := listOffsets(ctx, leader, kafkalog.Newest, partitions)
			for _, p := range partitions {
				logs[p] = letterLog{p, addr, starts[p].Offset, ends[p].Offset}
			}
			return err
		})
		if err != nil {
			return id, nil, err
		}
	}
	return found.ID, logs, t.checkRight(ctx, logs[0])
}

// checkRight tries to read. Otherwise a missing READ would show only with the first letter.
func (t *letterTopic) checkRight(ctx context.Context, log letterLog) error {
	if t.mayRead {
		return nil
	}
	err := t.read(ctx, log, ledger.Span{log.end, log.end}, func(*wire.BatchHeader, []byte) error { return nil })
	t.mayRead = err == nil
	return err
}

// listOffsets fails unless it gets an offset for each of some partitions.
func listOffsets(ctx context.Context, leader *kafkalog.Reader, at int64, partitions []int32) (map[int32]kafkalog.Answer, error) {
	answers, err := kafkalog.ListOffsets(ctx, leader, kafkalog.AsConsumer, at, partitions)
	if err != nil {
		return nil, err
	}
	for _, p := range partitions {
		switch answer, isAnswered := answers[p]; {
		case !isAnswered:
			return nil, sarama.ErrIncompleteResponse
		case answer.Code != wire.None:
			return nil, fmt.Errorf("partition %d: %w", p, kafkaerr.FromCode(answer.Code))
		}
	}
	return answers, nil
}

// read calls each for the batches of a span, until it fails.
func (t *letterTopic) read(ctx context.Context, log letterLog, span ledger.Span, each func(*wire.BatchHeader, []byte) error) error {
	const bytesPerLetter, maxBytes = 4 << 10, 1 << 20 // a short span must not bring a megabyte of the repeats behind it
	var failure error
	part := kafkalog.Span{
		From:        span[0],
		End:         span[1],
		Bytes:       int32(min((span[1]-span[0])*bytesPerLetter, maxBytes)),
		Patience:    kafkalog.UsualPatience,
		SkipDeleted: true,
		Until:       func() bool { return failure != nil },
	}
	return kafkalog.RunAt(ctx, &t.client, t.brokers, t.name, log.leader, func(leader *kafkalog.Reader) error {
		leader.Index = log.partition
		_, err := leader.Read(ctx, part, func(h *wire.BatchHeader, raw []byte) {
			if failure == nil && h.BaseOffset < part.End {
				failure = each(h, raw)
			}
		})
		return cmp.Or(failure, err)
	})
}
