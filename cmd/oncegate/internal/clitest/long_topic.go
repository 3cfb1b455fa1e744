package clitest

import (
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/test/kit/fake"
)

// LongTopic is a topic of two partitions, whose fetches are watched. Its rule has a window of a day.
type LongTopic struct {
	*testing.T
	Broker *kfake.Cluster
	direct *kgo.Client

	mu       sync.Mutex
	fetched  [][2]int64 // partition and offset
	isDenied bool
}

// OldPayments is how many payments from three weeks ago each partition of a LongTopic has.
const OldPayments = 2000

// NewLongTopic puts some payments before the old ones.
func NewLongTopic(t *testing.T, first ...kgo.Record) *LongTopic {
	l := &LongTopic{T: t, Broker: fake.Start(t, kfake.NumBrokers(1), kfake.SeedTopics(2, "payments"), kfake.SeedTopics(1, "left-out"))}
	SetWithPorts(t, "UPSTREAM_BROKERS="+l.Broker.ListenAddrs()[0], "IDEMPOTENCY_KEYS="+PaymentsRule)
	l.direct = Producer(t, l.Broker.ListenAddrs()[0], kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerBatchMaxBytes(8000))
	l.Store(first...)
	for partition := range int32(2) {
		l.Store(InPartition(partition, ManyPayments(fmt.Sprint("old", partition), OldPayments, 3*LastWeek)...)...)
	}
	id := l.Broker.TopicInfo("payments").TopicID
	l.Broker.ControlKey(int16(kmsg.Fetch), func(r kmsg.Request) (kmsg.Response, error, bool) {
		l.Broker.KeepControl()
		l.mu.Lock()
		defer l.mu.Unlock()
		req := r.(*kmsg.FetchRequest)
		if len(req.Topics) != 1 || req.Topics[0].TopicID != id && req.Topics[0].Topic != "payments" {
			return nil, nil, false
		}
		for _, p := range req.Topics[0].Partitions {
			l.fetched = append(l.fetched, [2]int64{int64(p.Partition), p.FetchOffset})
		}
		refusal := req.ResponseKind().(*kmsg.FetchResponse)
		refusal.ErrorCode = kerr.TopicAuthorizationFailed.Code
		return refusal, nil, l.isDenied
	})
	return l
}

// ManyPayments returns payments whose ids have a prefix and a number.
func ManyPayments(prefix string, count int, second time.Duration) (all []kgo.Record) {
	for i := range count {
		all = append(all, Payment(fmt.Sprint(prefix, "-", i), "1", 5, second))
	}
	return all
}

// InPartition sets the partition of records.
func InPartition(partition int32, all ...kgo.Record) []kgo.Record {
	for i := range all {
		all[i].Partition = partition
	}
	return all
}

// Store writes to the topic.
func (l *LongTopic) Store(all ...kgo.Record) { Produce(l.T, l.direct, "payments", all...) }

// SendLetters writes to the dead-letter topic.
func (l *LongTopic) SendLetters(all ...kgo.Record) { Produce(l.T, l.direct, "left-out", all...) }

// DenyFetches takes away the right to read the topic.
func (l *LongTopic) DenyFetches() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.isDenied = true
}

// Expect runs a command. It returns the lowest offset that this has fetched, and whether it has fetched one twice.
func (l *LongTopic) Expect(line string, code int, texts ...string) (lowest int64, isRepeated bool) {
	l.Helper()
	Expect(l.T, line, code, texts...)
	l.mu.Lock()
	defer l.mu.Unlock()
	lowest = 1 << 62
	for i, at := range l.fetched {
		lowest = min(lowest, at[1])
		isRepeated = isRepeated || slices.Contains(l.fetched[:i], at)
	}
	l.fetched = nil
	return lowest, isRepeated
}
