package audit

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/IBM/sarama"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/internal/kafka/kafkaerr"
)

// Selection says which part of a topic is read. The zero value selects everything
// below the high watermarks at the time when the topic is opened.
type Selection struct {
	Partitions []int32 // empty: all

	From int64 // the first offset; if the log starts later, its start
	To   int64 // the offset after the last one; 0: no limit

	// Since and Until are looked up in the broker's time index. Reading starts at
	// the first record that is not older than Since, and ends before the first one
	// that is not older than Until. If producers set the timestamps, they need not
	// rise with the offsets.
	Since, Until time.Time

	// ReadCommitted skips aborted records and stops at the last stable offset.
	ReadCommitted bool
}

// Range is the part of a partition that is read.
type Range struct {
	Partition int32 `json:"partition"`
	Start     int64 `json:"start"`     // the first offset
	End       int64 `json:"end"`       // the offset after the last one
	LogStart  int64 `json:"log_start"` // where the partition's log starts
	stable    int64 // from here on, transactions may still be open
}

// Topic is a topic that is open for reading, up to the high watermarks at the time
// when it was opened.
type Topic struct {
	Name   string
	Ranges []Range
	// Cleanup is the topic's cleanup.policy: "delete", "compact" or both separated
	// by a comma. It is empty if the broker does not say.
	Cleanup string

	client   *kgo.Client
	id       [16]byte
	selected Selection
	leaders  map[int32]int32
	// retryTimeout is how long a broker may fail before reading stops with an error.
	retryTimeout time.Duration
	decoder      kgo.Decompressor
	moved        atomic.Int64
}

// Compacted reports whether compaction may have removed records.
func (t *Topic) Compacted() bool { return strings.Contains(t.Cleanup, "compact") }

// Total returns the number of offsets to read.
func (t *Topic) Total() int64 {
	var n int64
	for _, r := range t.Ranges {
		n += r.End - r.Start
	}
	return n
}

// Moved returns the number of offsets that retention removed before they were
// read.
func (t *Topic) Moved() int64 { return t.moved.Load() }

// OpenTopic opens a topic for reading. The client needs the permissions Describe
// and Read on it. With DescribeConfigs, compaction is recognised too.
func OpenTopic(ctx context.Context, client *kgo.Client, name string, s Selection) (*Topic, error) {
	t := &Topic{
		Name:         name,
		client:       client,
		selected:     s,
		decoder:      kgo.DefaultDecompressor(),
		retryTimeout: 30 * time.Second,
	}
	if err := t.fetchMetadata(ctx); err != nil {
		return nil, err
	}
	if err := t.choose(s.Partitions); err != nil {
		return nil, err
	}
	if err := t.setBounds(ctx, s); err != nil {
		return nil, err
	}
	t.Cleanup = cleanupPolicy(ctx, client, name)
	return t, nil
}

// Reopen opens the whole topic, as it is now.
func (t *Topic) Reopen(ctx context.Context) (*Topic, error) {
	return OpenTopic(ctx, t.client, t.Name, Selection{})
}

// errPermanent marks errors that a retry can't solve.
var errPermanent = errors.New("")

// fetchMetadata requests the topic's id, its partitions and their leaders. It does not use kadm,
// which might return an old response from its cache.
func (t *Topic) fetchMetadata(ctx context.Context) error {
	req := kmsg.NewPtrMetadataRequest()
	topic := kmsg.NewMetadataRequestTopic()
	topic.Topic = &t.Name
	req.Topics = append(req.Topics, topic)
	resp, err := req.RequestWith(ctx, t.client)
	if err != nil {
		return fmt.Errorf("metadata of topic %q: %w", t.Name, err)
	}
	if len(resp.Topics) != 1 {
		return fmt.Errorf("metadata of topic %q: the broker returned %d topics", t.Name, len(resp.Topics))
	}
	got := resp.Topics[0]
	switch err := kafkaerr.FromCode(got.ErrorCode); {
	case kafkaerr.Is(err, sarama.ErrUnknownTopicOrPartition):
		return fmt.Errorf("topic %q %w", t.Name, ErrNoTopic)
	case err != nil:
		return fmt.Errorf("topic %q: %w", t.Name, explain(err))
	case t.leaders != nil && t.id != got.TopicID:
		return fmt.Errorf("topic %q was deleted and created again while it was read%w", t.Name, errPermanent)
	}
	t.id = got.TopicID
	t.leaders = make(map[int32]int32)
	for _, p := range got.Partitions {
		t.leaders[p.Partition] = p.Leader
	}
	return nil
}

func (t *Topic) choose(partitions []int32) error {
	all := make([]int32, 0, len(t.leaders))
	for p := range t.leaders {
		all = append(all, p)
	}
	slices.Sort(all)
	if len(partitions) == 0 {
		partitions = all
	}
	wanted := slices.Compact(slices.Sorted(slices.Values(partitions)))
	for _, p := range wanted {
		if !slices.Contains(all, p) {
			return fmt.Errorf("topic %q has no partition %d; it has %d to %d", t.Name, p, all[0], all[len(all)-1])
		}
		t.Ranges = append(t.Ranges, Range{Partition: p})
	}
	return nil
}

// electionTimeout is how long brokers may take after an election until they know
// the offsets.
const electionTimeout = 15 * time.Second

// setBounds sets the first and last offsets of the ranges.
func (t *Topic) setBounds(ctx context.Context, s Selection) error {
	for until := time.Now().Add(electionTimeout); ; {
		err := t.trySetBounds(ctx, s)
		code, hasCode := kafkaerr.Code(err)
		if err == nil || !hasCode || !kafkaerr.IsRetriable(code) || time.Now().After(until) {
			return err
		}
		select {
		case <-time.After(200 * time.Millisecond):
		case <-ctx.Done():
			return err
		}
	}
}

func (t *Topic) trySetBounds(ctx context.Context, s Selection) error {
	admin := kadm.NewClient(t.client)
	start, err := t.offsets(admin.ListStartOffsets(ctx, t.Name))
	if err != nil {
		return err
	}
	end, err := t.offsets(admin.ListEndOffsets(ctx, t.Name))
	if err != nil {
		return err
	}
	stable, err := t.offsets(admin.ListCommittedOffsets(ctx, t.Name))
	if err != nil {
		return err
	}
	var since, until map[int32]int64
	if !s.Since.IsZero() {
		since, err = t.offsets(admin.ListOffsetsAfterMilli(ctx, s.Since.UnixMilli(), t.Name))
		if err != nil {
			return err
		}
	}
	if !s.Until.IsZero() {
		until, err = t.offsets(admin.ListOffsetsAfterMilli(ctx, s.Until.UnixMilli(), t.Name))
		if err != nil {
			return err
		}
	}
	for i := range t.Ranges {
		r := &t.Ranges[i]
		p := r.Partition
		r.LogStart = start[p]
		r.Start = max(r.LogStart, s.From, since[p])
		r.End = end[p]
		if s.To > 0 {
			r.End = min(r.End, s.To)
		}
		if until != nil {
			r.End = min(r.End, until[p])
		}
		if s.ReadCommitted {
			r.End = min(r.End, stable[p])
		}
		r.Start = min(r.Start, r.End)
		r.stable = min(stable[p], r.End)
	}
	return nil
}

func (t *Topic) offsets(listed kadm.ListedOffsets, err error) (map[int32]int64, error) {
	if err != nil {
		return nil, fmt.Errorf("offsets of topic %q: %w", t.Name, explain(err))
	}
	m := make(map[int32]int64)
	for _, r := range t.Ranges {
		o, ok := listed.Lookup(t.Name, r.Partition)
		if !ok {
			return nil, fmt.Errorf("offsets of topic %q: the broker left out partition %d", t.Name, r.Partition)
		}
		if o.Err != nil {
			return nil, fmt.Errorf("offsets of topic %q partition %d: %w", t.Name, r.Partition, explain(o.Err))
		}
		m[r.Partition] = o.Offset
	}
	return m, nil
}

// cleanupPolicy returns "" if the permission DescribeConfigs is missing. Nothing
// else needs it.
func cleanupPolicy(ctx context.Context, client *kgo.Client, topic string) string {
	configs, err := kadm.NewClient(client).DescribeTopicConfigs(ctx, topic)
	if err != nil {
		return ""
	}
	c, err := configs.On(topic, nil)
	if err != nil || c.Err != nil {
		return ""
	}
	for _, kv := range c.Configs {
		if kv.Key == "cleanup.policy" {
			return kv.MaybeValue()
		}
	}
	return ""
}

// explain adds advice to errors that need it.
func explain(err error) error {
	var what string
	switch {
	case kafkaerr.Is(err, sarama.ErrTopicAuthorizationFailed):
		what = "grant Read and Describe on the topic"
	case kafkaerr.Is(err, sarama.ErrLeaderNotAvailable):
		what = "the partition has no leader; are its brokers up?"
	default:
		return err
	}
	return fmt.Errorf("%w (%s)", err, what)
}

// ErrNoTopic is an error of OpenTopic.
var ErrNoTopic = errors.New("doesn't exist in this cluster (or its Describe permission is missing)")

// FromStart returns the same topic with the same ends, but from the start of each log.
func (t *Topic) FromStart() *Topic {
	whole := Topic{
		Name:         t.Name,
		Ranges:       slices.Clone(t.Ranges),
		Cleanup:      t.Cleanup,
		client:       t.client,
		id:           t.id,
		leaders:      maps.Clone(t.leaders),
		retryTimeout: t.retryTimeout,
		decoder:      t.decoder,
	}
	for i, r := range whole.Ranges {
		whole.Ranges[i].Start = r.LogStart
	}
	return &whole
}
