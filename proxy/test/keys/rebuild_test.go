package proxy

import (
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"go.uber.org/zap"

	"github.com/oncegate/oncegate/internal/wire"
	"github.com/oncegate/oncegate/test/fake"
)

// STATE_DIR is lost. Oncegate reads the keys from the topic. Until it has reached the end, it
// accepts no records there. After that it needs the topic no more, though it is killed.
func TestKeysAreReadFromTheirTopic(t *testing.T) {
	t.Parallel()
	broker := newBroker(t)
	start := func(dir string) *rig {
		return newRigBefore(t, broker, broker.ListenAddrs(), byContent, func(c *Config) {
			c.Keys.Rebuild, c.Keys.Journal.Dir, c.Keys.Journal.Log = true, dir, zap.NewNop()
		})
	}
	now := time.Now().UnixMilli()
	before := start(t.TempDir())
	expect(t, "first", before.insist(t, plain(0, "ab", now)), answerOf{0, 0, 0})
	expect(t, "another partition", before.insist(t, plain(1, "cd", now)), answerOf{1, 0, 0})
	aborted(t, broker, "e")

	release, asked := make(chan struct{}), make(chan struct{}, 100)
	broker.ControlKey(int16(kmsg.Fetch), func(kmsg.Request) (kmsg.Response, error, bool) {
		asked <- struct{}{}
		fake.Hold(broker, release)
		return nil, nil, false
	})
	dir := t.TempDir()
	r := start(dir)
	<-asked
	expect(t, "while keys are read", r.dial(t).produce(produceRequest(9, 1, plain(0, "a", now)))[0].code, wire.NotEnoughReplicas)
	close(release)
	for range 2 {
		expect(t, "again", r.insist(t, plain(0, "ab", now)), answerOf{0, 0, 0})
		expect(t, "one of them, and a new one", r.insist(t, plain(1, "dx", now)), answerOf{1, 0, 1})
		expect(t, "of an aborted transaction", r.insist(t, plain(2, "e", now)).code, 0)
		expect(t, "log ends", r.dial(t).ends(2), []int64{2, 3})
		if whole := r.KeyStats().Whole; whole < 50*time.Minute {
			t.Errorf("keys are known for %v only", whole)
		}
		r, dir = killed(t, broker, dir)
	}
}

// A partition has no leader, or its followers lag. Only the producers of its topic have to wait until
// their keys are read. Then all keys are known, and outlive a kill.
func TestKeysOfATopicThatCanNotBeRead(t *testing.T) {
	t.Parallel()
	t.Run("no leader", func(t *testing.T) {
		oneTopicIsUnread(t, kmsg.ListOffsets, func(req kmsg.Request) (kmsg.Response, string) {
			asked := req.(*kmsg.ListOffsetsRequest).Topics[0]
			a, part := req.ResponseKind().(*kmsg.ListOffsetsResponse), kmsg.NewListOffsetsResponseTopicPartition()
			part.Partition, part.ErrorCode = asked.Partitions[0].Partition, wire.NotLeaderOrFollower
			a.Topics = []kmsg.ListOffsetsResponseTopic{{Topic: testTopic, Partitions: []kmsg.ListOffsetsResponseTopicPartition{part}}}
			return a, asked.Topic
		})
	})
	t.Run("followers lag", func(t *testing.T) {
		oneTopicIsUnread(t, kmsg.Fetch, func(req kmsg.Request) (kmsg.Response, string) {
			a := req.ResponseKind().(*kmsg.FetchResponse)
			a.Topics = []kmsg.FetchResponseTopic{{Topic: testTopic, Partitions: []kmsg.FetchResponseTopicPartition{{}}}}
			return a, req.(*kmsg.FetchRequest).Topics[0].Topic
		})
	})
}

// oneTopicIsUnread gives answers of its own to one kind of request about testTopic, for a while.
// answer also returns the topic that was asked about.
func oneTopicIsUnread(t *testing.T, kind kmsg.Key, answer func(kmsg.Request) (kmsg.Response, string)) {
	const another = "orders-2"
	now := time.Now().UnixMilli()
	broker := fake.Start(t, kfake.SeedTopics(testPartitions, testTopic, another))
	send := func(r *rig, topic, values string) answerOf {
		t.Helper()
		req := produceRequest(9, 1, plain(0, values, now))
		req.Topics[0].Topic = topic
		return r.dial(t).produce(req)[0]
	}
	before := newRigBefore(t, broker, broker.ListenAddrs(), byContent)
	for _, topic := range []string{testTopic, another} {
		expect(t, "first", send(before, topic, "a"), answerOf{0, 0, 0})
	}
	var mended atomic.Bool
	broker.ControlKey(int16(kind), func(req kmsg.Request) (kmsg.Response, error, bool) {
		broker.KeepControl()
		a, topic := answer(req)
		return a, nil, topic == testTopic && !mended.Load()
	})
	dir := t.TempDir()
	r := newRigBefore(t, broker, broker.ListenAddrs(), keysIn(dir), func(c *Config) { c.Keys.Rebuild = true })
	eventually(t, "the other topic can be used", func() bool { return send(r, another, "ab") == answerOf{0, 0, 0} })
	expect(t, "the unread topic", send(r, testTopic, "a").code, wire.NotEnoughReplicas)
	mended.Store(true)
	eventually(t, "the topic can be used", func() bool { return send(r, testTopic, "a") == answerOf{0, 0, 0} })
	r, _ = killed(t, broker, dir)
	for topic, end := range map[string]int64{testTopic: 1, another: 2} {
		expect(t, "after a kill", send(r, topic, "ab"[:end]), answerOf{0, 0, 0})
		expect(t, "a new one", send(r, topic, "c"), answerOf{0, 0, end})
	}
}

// If nothing is enforced yet, or Oncegate may not ask, no keys are read. The window must not say
// otherwise.
func TestNoKeysToRead(t *testing.T) {
	t.Parallel()
	rebuild := func(c *Config) { c.Keys.Rebuild = true }
	broker := guarded(t, kfake.Superuser("PLAIN", "alice", "apple"))
	for name, r := range map[string]*rig{
		"observed": newKeyedRig(t, rebuild, func(c *Config) { c.Keys.Rules[0].Observe = true }),
		"guarded":  newRigBefore(t, broker, broker.ListenAddrs(), byContent, rebuild),
	} {
		eventually(t, name+": reading is over", func() bool { return !r.KeyStats().Rebuilding })
		if whole := r.KeyStats().Whole; whole > 10*time.Minute {
			t.Errorf("%s: keys count as known for %v", name, whole)
		}
	}
}

// aborted writes to the third partition in a transaction that is aborted.
func aborted(t *testing.T, broker *kfake.Cluster, value string) {
	t.Helper()
	client, err := kgo.NewClient(kgo.SeedBrokers(broker.ListenAddrs()...), kgo.TransactionalID("t"), kgo.RecordPartitioner(kgo.ManualPartitioner()))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	if err := client.BeginTransaction(); err != nil {
		t.Fatal(err)
	}
	if err := client.ProduceSync(t.Context(), &kgo.Record{Topic: testTopic, Partition: 2, Value: []byte(value)}).FirstErr(); err != nil {
		t.Fatal(err)
	}
	if err := client.EndTransaction(t.Context(), kgo.TryAbort); err != nil {
		t.Fatal(err)
	}
}

// One producer's clock is ahead. The messages behind its own must not count as stored just now, or
// equal new ones would be left out.
func TestRebuildBehindAFutureTimestamp(t *testing.T) {
	t.Parallel()
	before, now := newRig(t), time.Now()
	before.insist(t, plain(0, "a", now.Add(time.Hour).UnixMilli()))
	before.insist(t, plain(0, "b", now.Add(-2*time.Hour).UnixMilli()))
	r := newRigBefore(t, before.broker, before.broker.ListenAddrs(), byContent, func(c *Config) { c.Keys.Rebuild = true })
	expect(t, "within its window", r.insist(t, plain(0, "a", now.UnixMilli())), answerOf{0, 0, 0})
	eventually(t, "the old key is forgotten", func() bool { return r.KeyStats().Stored == 1 })
	expect(t, "after its window", r.insist(t, plain(0, "b", now.UnixMilli())), answerOf{0, 0, 2})
}

// A broker does not know a partition for a moment. The topic is still there, so its keys must be read.
func TestRebuildAfterAnUnknownPartition(t *testing.T) {
	t.Parallel()
	before := newRig(t)
	before.insist(t, plain(0, "a", recent))
	before.broker.ControlKey(int16(kmsg.ListOffsets), func(req kmsg.Request) (kmsg.Response, error, bool) {
		a := req.ResponseKind().(*kmsg.ListOffsetsResponse)
		index := req.(*kmsg.ListOffsetsRequest).Topics[0].Partitions[0].Partition
		a.Topics = []kmsg.ListOffsetsResponseTopic{{Topic: testTopic, Partitions: []kmsg.ListOffsetsResponseTopicPartition{{Partition: index, ErrorCode: 3}}}}
		return a, nil, true
	})
	r := newRigBefore(t, before.broker, before.broker.ListenAddrs(), byContent, func(c *Config) { c.Keys.Rebuild = true })
	eventually(t, "the keys are read", func() bool { return !r.KeyStats().Rebuilding })
	expect(t, "again", r.insist(t, plain(0, "a", recent)), answerOf{0, 0, 0})
}
