package proxy

import (
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/oncegate/oncegate/proxy/internal/produce/ask"
	"github.com/oncegate/oncegate/test/fake"
)

// A broker may not know a topic for a moment, for example while it starts or a partition
// moves. Its log is still there. So the next stamped batch must not begin again at a sequence
// that the broker has stored. It would be taken for a duplicate and be lost.
func TestTopicUnknownForAMoment(t *testing.T) {
	t.Parallel()
	for _, version := range []int16{9, 13} { // which names topics by id
		for _, code := range []int16{3, 100, 29} {
			r := newRig(t)
			c := r.dial(t)
			id := r.broker.TopicInfo(testTopic).TopicID
			send := func(letter string, time int64) []answerOf {
				req := produceRequest(version, -1, plain(0, letter, time))
				req.Topics[0].TopicID = id
				return c.produce(req)
			}
			expect(t, "first", send("a", 1), []answerOf{{0, 0, 0}})
			r.broker.ControlKey(int16(kmsg.Produce), func(req kmsg.Request) (kmsg.Response, error, bool) {
				resp := refusal(req, code).(*kmsg.ProduceResponse)
				resp.Topics[0].TopicID = id
				return resp, nil, true
			})
			expect(t, "refused", send("b", 2)[0].code, code)
			expect(t, "its retry", send("b", 2), []answerOf{{0, 0, 1}})
			expect(t, "next", send("c", 3), []answerOf{{0, 0, 2}})
			expect(t, "log end", c.end(0), 3)
		}
	}
}

// A client that names a missing partition gets the same error from the broker. That must not
// make records of other clients be lost.
func TestMissingPartition(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	c, other := r.dial(t), r.dial(t)
	other.name = "other"
	pid := other.producerID()
	for i, letter := range []string{"a", "b", "c", "d"} {
		expect(t, letter, c.produce(produceRequest(9, -1, plain(0, letter, int64(i)))), []answerOf{{0, 0, int64(i)}})
		for _, b := range []testBatch{{partition: 99, pid: pid, first: int32(i), count: 1}, plain(99, "x", 7)} {
			expect(t, "a missing partition", other.produce(produceRequest(9, -1, b))[0].code, 3)
		}
	}
	expect(t, "log end", c.end(0), 4)
}

// Clients use a topic's name and its id before Oncegate knows that they belong together. The
// same connection and later ones must stamp batches for both.
func TestTopicByNameAndByID(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	c := r.dial(t)
	c.ask(kmsg.NewPtrMetadataRequest()) // version 0 returns no ids
	id := r.broker.TopicInfo(testTopic).TopicID
	send := func(c *testClient, version int16, letter string, want int64) {
		t.Helper()
		req := produceRequest(version, -1, plain(0, letter, want))
		req.Topics[0].TopicID = id
		expect(t, letter, c.produce(req), []answerOf{{0, 0, want}})
	}
	send(c, 9, "a", 0)
	send(c, 13, "b", 1)
	send(c, 9, "c", 2)
	send(c, 13, "d", 3)
	c.conn.Close()
	eventually(t, "its session has ended", func() bool { return r.Stats().Connections.Load() == 0 })
	c = r.dial(t)
	send(c, 13, "e", 4)
	send(c, 9, "f", 5)
	m := kmsg.NewPtrMetadataRequest()
	m.Version = 12
	c.ask(m)
	send(c, 13, "g", 6)
	send(c, 9, "h", 7)
	expect(t, "log end", c.end(0), 8)
}

// forOldAndNewBrokers runs a test with brokers that have topic ids, and with brokers that have
// none.
func forOldAndNewBrokers(t *testing.T, test func(*testing.T, *rig)) {
	withoutIDs := kversion.Stable()
	withoutIDs.SetMaxKeyVersion(int16(kmsg.Metadata), 9)
	for name, versions := range map[string]*kversion.Versions{"with topic ids": kversion.Stable(), "without": withoutIDs} {
		t.Run(name, func(t *testing.T) {
			broker := newBroker(t, kfake.MaxVersions(versions))
			test(t, newRigBefore(t, broker, broker.ListenAddrs()))
		})
	}
}

// A topic is deleted and created again, and its clients never ask for topic ids; old brokers
// have none. The new topic must get all records, whatever the old one held.
func TestTopicIsRecreated(t *testing.T) {
	t.Parallel()
	forOldAndNewBrokers(t, func(t *testing.T, r *rig) {
		c := r.dial(t)
		expect(t, "before", c.produce(produceRequest(9, 1, plain(0, "x", 1)))[0].code, 0)
		r.hangUp(t, r.dial(t), plain(0, "ab", 7))
		eventually(t, "they are stored", func() bool { return c.end(0) == 3 })
		r.remakeTopic(t)
		expect(t, "the same records", c.produce(produceRequest(9, 1, plain(0, "ab", 7))), []answerOf{{0, 0, 0}})
		expect(t, "log end", c.end(0), 2)
	})
}

// A topic was deleted and created again, but only its leader has heard of it. An equal message must
// be stored in the new topic.
func TestOnlyTheLeaderKnowsTheNewTopic(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.hangUp(t, r.dial(t), plain(0, "a", 7))
	old := r.broker.TopicInfo(testTopic).TopicID
	r.remakeTopic(t)
	r.broker.ControlKey(int16(kmsg.Metadata), func(req kmsg.Request) (kmsg.Response, error, bool) {
		r.broker.KeepControl()
		if len(req.(*kmsg.MetadataRequest).Topics) == 0 || req.GetVersion() == ask.WithTopicIDs { // the session's own question, over its connection to the leader
			return nil, nil, false
		}
		resp := req.ResponseKind().(*kmsg.MetadataResponse)
		topic := kmsg.NewMetadataResponseTopic()
		topic.Topic, topic.TopicID = kmsg.StringPtr(testTopic), old
		resp.Topics = append(resp.Topics, topic)
		return resp, nil, true
	})
	c := r.dial(t)
	expect(t, "an equal message", c.produce(produceRequest(9, 1, plain(0, "a", 7))), []answerOf{{0, 0, 0}})
	expect(t, "log end", c.end(0), 1)
}

// remakeTopic deletes the topic and creates it again.
func (r *rig) remakeTopic(t *testing.T) {
	t.Helper()
	direct := r.direct(t)
	remove := kmsg.NewPtrDeleteTopicsRequest()
	remove.Version, remove.TopicNames = 4, []string{testTopic}
	direct.ask(remove)
	create := kmsg.NewPtrCreateTopicsRequest()
	create.Version = 5
	topic := kmsg.NewCreateTopicsRequestTopic()
	topic.Topic, topic.NumPartitions, topic.ReplicationFactor = testTopic, testPartitions, 1
	create.Topics = append(create.Topics, topic)
	direct.ask(create)
}

// A client sends to a missing topic again and again. No attempt must leave anything behind.
func TestMissingTopic(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	c := r.dial(t)
	expect(t, "an existing topic", c.produce(produceRequest(9, -1, plain(0, "a", 1)))[0].code, 0)
	for i := range 200 {
		req := produceRequest(9, -1, plain(0, "a", int64(i)))
		req.Topics[0].Topic = "nowhere"
		expect(t, "a missing topic", c.produce(req)[0].code, 3)
	}
	c.conn.Close()
	eventually(t, "its session has ended", func() bool { return r.Stats().Connections.Load() == 0 })
	if sizes := r.producers.Sizes(); len(sizes) != 1 || sizes[0] > 3 {
		t.Errorf("the free producer ids have lanes for %v partitions", sizes)
	}
}

// A client writes to more topics at once than a session remembers. The brokers are not asked about
// them again for each request.
func TestRequestsForManyTopics(t *testing.T) {
	t.Parallel()
	names := make([]string, ask.MostConfirmed+500)
	for i := range names {
		names[i] = fmt.Sprint("topic-", i)
	}
	broker := fake.Start(t, kfake.SeedTopics(1, names...))
	r := newRigBefore(t, broker, broker.ListenAddrs(), func(c *Config) { c.MemoryBudget, c.GiveUp = 64<<20, time.Minute })
	req := produceRequest(9, -1)
	req.Topics = nil
	for _, name := range names {
		one := produceRequest(9, -1, plain(0, "a", 1)).Topics[0]
		one.Topic = name
		req.Topics = append(req.Topics, one)
	}
	c := r.dial(t)
	expect(t, "answers", len(c.produce(req)), len(names))
	var asked atomic.Int32
	broker.ControlKey(int16(kmsg.Metadata), func(kmsg.Request) (kmsg.Response, error, bool) {
		broker.KeepControl()
		asked.Add(1)
		return nil, nil, false
	})
	expect(t, "answers", len(c.produce(req)), len(names))
	expect(t, "questions", asked.Load(), 0)
}
