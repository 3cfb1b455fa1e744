package ids_test

import (
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"go.uber.org/zap"

	"github.com/oncegate/oncegate/internal/ids/filling/refill"
	"github.com/oncegate/oncegate/internal/kafka/wire"
	"github.com/oncegate/oncegate/proxy"
	. "github.com/oncegate/oncegate/proxy/test/proxytest"
	"github.com/oncegate/oncegate/test/kit/fake"
)

// STATE_DIR is lost. Oncegate reads the ids from the topic. Until it has reached the end, it
// accepts no records there. After that it needs the topic no more, though it is killed.
func TestIDsAreReadFromTheirTopic(t *testing.T) {
	t.Parallel()
	broker := NewBroker(t)
	start := func(dir string) *Rig {
		return NewRigBefore(t, broker, broker.ListenAddrs(), ByContent, func(c *proxy.Config) {
			c.IDs.Rebuild, c.IDs.Journal.Dir, c.IDs.Journal.Log = true, dir, zap.NewNop()
		}, soonGivingUp)
	}
	now := time.Now().UnixMilli()
	before := start(t.TempDir())
	Expect(t, "first", before.Insist(t, Plain(0, "ab", now)), Answer{0, 0, 0})
	Expect(t, "another partition", before.Insist(t, Plain(1, "cd", now)), Answer{1, 0, 0})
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
	Expect(t, "while keys are read", r.Dial(t).Produce(ProduceRequest(9, 1, Plain(0, "a", now)))[0].Code, wire.RequestTimedOut)
	close(release)
	for range 2 {
		Expect(t, "again", r.Insist(t, Plain(0, "ab", now)), Answer{0, 0, 0})
		Expect(t, "one of them, and a new one", r.Insist(t, Plain(1, "dx", now)), Answer{1, 0, 1})
		Expect(t, "of an aborted transaction", r.Insist(t, Plain(2, "e", now)).Code, 0)
		Expect(t, "log ends", r.Dial(t).Ends(2), []int64{2, 3})
		Eventually(t, "the keys of the whole window are known", func() bool { return r.IDStats().Whole > 50*time.Minute })
		r, dir = killed(t, broker, dir)
	}
}

// Another writer has stored ids while this Oncegate was stopped, as an earlier release does after a rollback. Writes wait until
// these are read, also beyond the short wait for ids that were never known.
func TestWritesWaitForIDsFromTheTimeOfAStop(t *testing.T) {
	t.Parallel()
	broker, dir, now := NewBroker(t), t.TempDir(), time.Now().UnixMilli()
	t.Run("before the stop", func(t *testing.T) {
		r := podOn(t, broker, idsIn(dir), filling)
		Expect(t, "first", r.Insist(t, Plain(0, "a", now)), Answer{0, 0, 0})
		Eventually(t, "the window is read", func() bool { return r.IDStats().Whole > 50*time.Minute })
	})
	Expect(t, "another writer", podOn(t, broker).Insist(t, Plain(0, "b", now)), Answer{0, 0, 1})

	release := make(chan struct{})
	broker.ControlKey(int16(kmsg.Fetch), func(kmsg.Request) (kmsg.Response, error, bool) {
		fake.Hold(broker, release)
		return nil, nil, false
	})
	r := podOn(t, broker, idsIn(dir), filling, func(c *proxy.Config) { c.GiveUp = (refill.MaxStall + 1000) * time.Millisecond })
	Expect(t, "while ids are read", r.Dial(t).Produce(ProduceRequest(9, 1, Plain(0, "b", now)))[0].Code, wire.RequestTimedOut)
	close(release)
	Expect(t, "afterwards", r.Insist(t, Plain(0, "b", now)), Answer{0, 0, 1})
}

// A partition has no leader, or its followers lag. Only the producers of its topic have to wait until
// their ids are read. Then all ids are known, and outlive a kill.
func TestIDsOfATopicThatCanNotBeRead(t *testing.T) {
	t.Parallel()
	t.Run("no leader", func(t *testing.T) {
		oneTopicIsUnread(t, kmsg.ListOffsets, func(req kmsg.Request) (kmsg.Response, string) {
			asked := req.(*kmsg.ListOffsetsRequest).Topics[0]
			a, part := req.ResponseKind().(*kmsg.ListOffsetsResponse), kmsg.NewListOffsetsResponseTopicPartition()
			part.Partition, part.ErrorCode = asked.Partitions[0].Partition, wire.NotLeaderOrFollower
			a.Topics = []kmsg.ListOffsetsResponseTopic{{Topic: Topic, Partitions: []kmsg.ListOffsetsResponseTopicPartition{part}}}
			return a, asked.Topic
		})
	})
	t.Run("followers lag", func(t *testing.T) {
		oneTopicIsUnread(t, kmsg.Fetch, func(req kmsg.Request) (kmsg.Response, string) {
			a := req.ResponseKind().(*kmsg.FetchResponse)
			a.Topics = []kmsg.FetchResponseTopic{{Topic: Topic, Partitions: []kmsg.FetchResponseTopicPartition{{}}}}
			return a, req.(*kmsg.FetchRequest).Topics[0].Topic
		})
	})
}

// oneTopicIsUnread gives answers of its own to one kind of request about Topic, for a while.
// answer also returns the topic that was asked about.
func oneTopicIsUnread(t *testing.T, kind kmsg.Key, answer func(kmsg.Request) (kmsg.Response, string)) {
	const another = "orders-2"
	now := time.Now().UnixMilli()
	broker := fake.Start(t, kfake.SeedTopics(Partitions, Topic, another))
	send := func(r *Rig, topic, values string) Answer {
		t.Helper()
		req := ProduceRequest(9, 1, Plain(0, values, now))
		req.Topics[0].Topic = topic
		return r.Dial(t).Produce(req)[0]
	}
	before := NewRigBefore(t, broker, broker.ListenAddrs(), ByContent)
	for _, topic := range []string{Topic, another} {
		Expect(t, "first", send(before, topic, "a"), Answer{0, 0, 0})
	}
	var mended atomic.Bool
	broker.ControlKey(int16(kind), func(req kmsg.Request) (kmsg.Response, error, bool) {
		broker.KeepControl()
		a, topic := answer(req)
		return a, nil, topic == Topic && !mended.Load()
	})
	dir := t.TempDir()
	r := NewRigBefore(t, broker, broker.ListenAddrs(), idsIn(dir), filling, soonGivingUp)
	Eventually(t, "the other topic can be used", func() bool { return send(r, another, "ab") == Answer{0, 0, 0} })
	Expect(t, "the unread topic", send(r, Topic, "a").Code, wire.RequestTimedOut)
	mended.Store(true)
	Eventually(t, "the topic can be used", func() bool { return send(r, Topic, "a") == Answer{0, 0, 0} })
	r, _ = killed(t, broker, dir)
	for topic, end := range map[string]int64{Topic: 1, another: 2} {
		Expect(t, "after a kill", send(r, topic, "ab"[:end]), Answer{0, 0, 0})
		Expect(t, "a new one", send(r, topic, "c"), Answer{0, 0, end})
	}
}

// If nothing is enforced yet, or Oncegate may not ask, no ids are read. The window must not say
// otherwise.
func TestNoIDsToRead(t *testing.T) {
	t.Parallel()
	rebuild := func(c *proxy.Config) { c.IDs.Rebuild = true }
	broker := Guarded(t, kfake.Superuser("PLAIN", "alice", "apple"))
	for name, r := range map[string]*Rig{
		"observed": NewRuledRig(t, rebuild, func(c *proxy.Config) { c.IDs.Rules[0].Observe = true }),
		"guarded":  NewRigBefore(t, broker, broker.ListenAddrs(), ByContent, rebuild),
	} {
		Eventually(t, name+": reading is over", func() bool { return !r.IDStats().Rebuilding })
		if whole := r.IDStats().Whole; whole > 10*time.Minute {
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
	if err := client.ProduceSync(t.Context(), &kgo.Record{Topic: Topic, Partition: 2, Value: []byte(value)}).FirstErr(); err != nil {
		t.Fatal(err)
	}
	if err := client.EndTransaction(t.Context(), kgo.TryAbort); err != nil {
		t.Fatal(err)
	}
}

// One producer's clock is a little ahead. The messages behind its own must not count as stored just now, or
// equal new ones would be left out.
func TestRebuildBehindAFutureTimestamp(t *testing.T) {
	t.Parallel()
	before, now := NewRig(t), time.Now()
	before.Insist(t, Plain(0, "a", now.Add(time.Minute).UnixMilli()))
	before.Insist(t, Plain(0, "b", now.Add(-2*time.Hour).UnixMilli()))
	r := NewRigBefore(t, before.Broker, before.Broker.ListenAddrs(), ByContent, func(c *proxy.Config) { c.IDs.Rebuild = true })
	Expect(t, "within its window", r.Insist(t, Plain(0, "a", now.UnixMilli())), Answer{0, 0, 0})
	Eventually(t, "the old key is forgotten", func() bool { return r.IDStats().Stored == 1 })
	Expect(t, "after its window", r.Insist(t, Plain(0, "b", now.UnixMilli())), Answer{0, 0, 2})
}

// That future has come, and lies in the window. The message behind it is older than the window.
func TestRebuildBehindATimestampThatWasAhead(t *testing.T) {
	t.Parallel()
	before, now := NewRig(t), time.Now()
	before.Insist(t, Plain(0, "a", now.Add(-time.Minute).UnixMilli()))
	before.Insist(t, Plain(0, "b", now.Add(-2*time.Hour).UnixMilli()))
	r := podOn(t, before.Broker, ByContent)
	Expect(t, "within its window", r.Insist(t, Plain(0, "a", now.UnixMilli())), Answer{0, 0, 0})
	Expect(t, "after its window", r.Insist(t, Plain(0, "b", now.UnixMilli())), Answer{0, 0, 2})
}

// A timestamp far ahead does not say when its message was stored. Its window may be over, and no reading may bring its id back.
func TestRebuildRevivesNoIDFromTheFuture(t *testing.T) {
	InBothStores(t, func(t *testing.T, store func(*proxy.Config)) {
		before, ahead := NewRig(t), time.Now().Add(time.Hour).UnixMilli()
		future, present := Plain(0, "a", ahead), Plain(0, "b", Recent)
		future.IDs, present.IDs = "1", "2"
		before.Insist(t, future)
		before.Insist(t, present)
		r := podOn(t, before.Broker, ByHeader, store, filling)
		Expect(t, "the id from the present", r.Insist(t, present), Answer{0, 0, 1})
		Expect(t, "the id from the future", r.Insist(t, future), Answer{0, 0, 2})
	})
}

// A broker does not know a partition for a moment. The topic is still there, so its ids must be read.
func TestRebuildAfterAnUnknownPartition(t *testing.T) {
	t.Parallel()
	before := NewRig(t)
	before.Insist(t, Plain(0, "a", Recent))
	before.Broker.ControlKey(int16(kmsg.ListOffsets), func(req kmsg.Request) (kmsg.Response, error, bool) {
		a := req.ResponseKind().(*kmsg.ListOffsetsResponse)
		index := req.(*kmsg.ListOffsetsRequest).Topics[0].Partitions[0].Partition
		a.Topics = []kmsg.ListOffsetsResponseTopic{{Topic: Topic, Partitions: []kmsg.ListOffsetsResponseTopicPartition{{Partition: index, ErrorCode: 3}}}}
		return a, nil, true
	})
	r := NewRigBefore(t, before.Broker, before.Broker.ListenAddrs(), ByContent, func(c *proxy.Config) { c.IDs.Rebuild = true })
	Eventually(t, "the keys are read", func() bool { return !r.IDStats().Rebuilding })
	Expect(t, "again", r.Insist(t, Plain(0, "a", Recent)), Answer{0, 0, 0})
}
