package inbox

import (
	"cmp"
	"context"
	"crypto/subtle"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/IBM/sarama"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/internal/ids/match"
	"github.com/oncegate/oncegate/internal/kafka/kafkaerr"
	"github.com/oncegate/oncegate/internal/kafka/kafkaid"
	"github.com/oncegate/oncegate/internal/kafka/kafkalog"
	"github.com/oncegate/oncegate/internal/kafka/leaders"
	"github.com/oncegate/oncegate/internal/kafka/wire"
	"github.com/oncegate/oncegate/internal/skipped/inbox/ledger"
)

// clientID lets a broker's quotas and logs tell these reads from others.
const clientID = "oncegate-open-conflicts"

// witnessEach limits for how long a former leader that still names itself can hide new letters.
const witnessEach = 12 * time.Second

// letterTopic asks the brokers about a dead-letter topic, or about several that count as one.
type letterTopic struct {
	names       []string
	brokers     kafkalog.Brokers
	all         *Counters
	witnessedAt time.Time
	readable    []string // a Fetch has succeeded
}

// letterLog is one of its partitions.
type letterLog struct {
	partition  int32 // among those of all topics
	topic      string
	index      int32 // in that topic
	leader     string
	start, end int64
}

// formerOf returns Count.Former.
func formerOf(logs []letterLog) (count int) {
	for _, log := range logs {
		if match.IsFormerLetters(log.topic) {
			count++
		}
	}
	return count
}

// survey returns the partitions, and an id that changes with that of each topic.
func (t *letterTopic) survey(ctx context.Context) (id kafkaid.TopicID, logs []letterLog, err error) {
	t.all.client.Sweep(time.Now())
	needsWitness := time.Since(t.witnessedAt) > witnessEach
	if needsWitness {
		t.witnessedAt = time.Now()
	}
	for _, name := range t.names {
		found, err := t.brokers.LookUp(ctx, leaders.Question{Topic: name, NeedsWitness: needsWitness})
		// Kafka also denies a topic that is missing, and few users have rights on a former one. But one that was read may have
		// open conflicts.
		isDenied := errors.Is(err, sarama.ErrTopicAuthorizationFailed)
		if errors.Is(err, sarama.ErrUnknownTopicOrPartition) || isDenied && match.IsFormerLetters(name) && !slices.Contains(t.readable, name) {
			t.readable = slices.DeleteFunc(t.readable, func(other string) bool { return other == name })
			continue
		}
		if err != nil {
			return id, nil, err
		}
		more, err := t.logsOf(ctx, name, found, int32(len(logs)))
		if err != nil {
			return id, nil, err
		}
		subtle.XORBytes(id[:], id[:], found.ID[:])
		logs = append(logs, more...)
	}
	return id, logs, nil
}

// at calls f with a connection to a broker.
func (t *letterTopic) at(ctx context.Context, topic, addr string, f func(*kafkalog.Reader) error) error {
	return t.all.queueAt(addr).run(ctx, func() (isAnswered bool, err error) {
		isSilent := false // f can also fail for its Schema Registry
		err = kafkalog.RunAt(ctx, &t.all.client, t.brokers, topic, addr, func(leader *kafkalog.Reader) error {
			ask := leader.Ask
			leader.Ask = func(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
				resp, err := ask(ctx, req)
				isSilent = err != nil && !t.brokers.IsClosed(err)
				return resp, err
			}
			return f(leader)
		})
		return !isSilent && !t.brokers.IsDialError(err), err
	})
}

func (t *letterTopic) setStale() {
	for _, name := range t.names {
		t.brokers.SetStale(name)
	}
}

// logsOf returns the partitions of one topic, numbered from first on.
func (t *letterTopic) logsOf(ctx context.Context, name string, found leaders.Topic, first int32) (logs []letterLog, err error) {
	led := make(map[string][]int32)
	for i, leader := range found.Leaders {
		if leader.Addr == "" {
			return nil, fmt.Errorf("partition %d: %w", i, sarama.ErrLeaderNotAvailable)
		}
		led[leader.Addr] = append(led[leader.Addr], int32(i))
	}
	logs = make([]letterLog, len(found.Leaders))
	for addr, partitions := range led {
		err := t.at(ctx, name, addr, func(leader *kafkalog.Reader) error {
			starts, err := listOffsets(ctx, leader, kafkalog.Oldest, partitions)
			if err != nil {
				return err
			}
			ends, err := listOffsets(ctx, leader, kafkalog.Newest, partitions)
			for _, p := range partitions {
				logs[p] = letterLog{first + p, name, p, addr, starts[p].Offset, ends[p].Offset}
			}
			return err
		})
		if err != nil {
			return nil, err
		}
	}
	return logs, t.checkRight(ctx, logs[0])
}

// checkRight tries to read. Otherwise a missing READ would show only with the first letter.
func (t *letterTopic) checkRight(ctx context.Context, log letterLog) error {
	if slices.Contains(t.readable, log.topic) {
		return nil
	}
	err := t.read(ctx, log, ledger.Span{log.end, log.end}, func(*wire.BatchHeader, []byte) error { return nil })
	if err == nil {
		t.readable = append(t.readable, log.topic)
	}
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
		SkipDeleted: !match.IsOwnLetters(log.topic), // there a purge has moved open letters beyond End, and a zero would be false
		Until:       func() bool { return failure != nil },
	}
	return t.at(ctx, log.topic, log.leader, func(leader *kafkalog.Reader) error {
		leader.Index = log.index
		_, err := leader.Read(ctx, part, func(h *wire.BatchHeader, raw []byte) {
			if failure == nil && h.BaseOffset < part.End {
				failure = each(h, raw)
			}
		})
		return cmp.Or(failure, err)
	})
}
