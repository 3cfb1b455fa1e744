package idempotent_test

import (
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/oncegate/oncegate/internal/kafka/wire"
	"github.com/oncegate/oncegate/proxy"
	"github.com/oncegate/oncegate/proxy/step/ask"
	. "github.com/oncegate/oncegate/proxy/test/proxytest"
	"github.com/oncegate/oncegate/test/kit/fake"
)

// A broker may not know a topic for a moment, for example while it starts or a partition
// moves. Its log is still there. So the next stamped batch must not begin again at a sequence
// that the broker has stored. It would be taken for a duplicate and be lost.
func TestTopicUnknownForAMoment(t *testing.T) {
	t.Parallel()
	for _, version := range []int16{9, 13} { // which names topics by id
		for _, code := range []int16{3, 100, 29} {
			r := NewRig(t)
			c := r.Dial(t)
			id := r.Broker.TopicInfo(Topic).TopicID
			send := func(letter string, time int64) []Answer {
				req := ProduceRequest(version, -1, Plain(0, letter, time))
				req.Topics[0].TopicID = id
				return c.Produce(req)
			}
			Expect(t, "first", send("a", 1), []Answer{{0, 0, 0}})
			r.Broker.ControlKey(int16(kmsg.Produce), func(req kmsg.Request) (kmsg.Response, error, bool) {
				resp := Refusal(req, code).(*kmsg.ProduceResponse)
				resp.Topics[0].TopicID = id
				return resp, nil, true
			})
			if code == wire.TopicAuthorizationFailed { // after the others, Oncegate sends the batch again
				Expect(t, "refused", send("b", 2)[0].Code, code)
			}
			Expect(t, "its retry", send("b", 2), []Answer{{0, 0, 1}})
			Expect(t, "next", send("c", 3), []Answer{{0, 0, 2}})
			Expect(t, "log end", c.End(0), 3)
		}
	}
}

// A client that names a missing partition gets the same error from the broker. That must not
// make records of other clients be lost.
func TestMissingPartition(t *testing.T) {
	t.Parallel()
	r := NewRig(t)
	c, other := r.Dial(t), r.Dial(t)
	other.Name = "other"
	pid := other.ProducerID()
	for i, letter := range []string{"a", "b", "c", "d"} {
		Expect(t, letter, c.Produce(ProduceRequest(9, -1, Plain(0, letter, int64(i)))), []Answer{{0, 0, int64(i)}})
		for _, b := range []Batch{{Partition: 99, PID: pid, First: int32(i), Count: 1}, Plain(99, "x", 7)} {
			Expect(t, "a missing partition", other.Produce(ProduceRequest(9, -1, b))[0].Code, 3)
		}
	}
	Expect(t, "log end", c.End(0), 4)
}

// Clients use a topic's name and its id before Oncegate knows that they belong together. The
// same connection and later ones must stamp batches for both.
func TestTopicByNameAndByID(t *testing.T) {
	t.Parallel()
	r := NewRig(t)
	c := r.Dial(t)
	c.Ask(kmsg.NewPtrMetadataRequest()) // version 0 returns no ids
	id := r.Broker.TopicInfo(Topic).TopicID
	send := func(c *Client, version int16, letter string, want int64) {
		t.Helper()
		req := ProduceRequest(version, -1, Plain(0, letter, want))
		req.Topics[0].TopicID = id
		Expect(t, letter, c.Produce(req), []Answer{{0, 0, want}})
	}
	send(c, 9, "a", 0)
	send(c, 13, "b", 1)
	send(c, 9, "c", 2)
	send(c, 13, "d", 3)
	c.Conn.Close()
	Eventually(t, "its session has ended", func() bool { return r.Stats().Connections.Load() == 0 })
	c = r.Dial(t)
	send(c, 13, "e", 4)
	send(c, 9, "f", 5)
	m := kmsg.NewPtrMetadataRequest()
	m.Version = 12
	c.Ask(m)
	send(c, 13, "g", 6)
	send(c, 9, "h", 7)
	Expect(t, "log end", c.End(0), 8)
}

// forOldAndNewBrokers runs a test with brokers that have topic ids, and with brokers that have
// none.
func forOldAndNewBrokers(t *testing.T, test func(*testing.T, *Rig)) {
	withoutIDs := kversion.Stable()
	withoutIDs.SetMaxKeyVersion(int16(kmsg.Metadata), 9)
	for name, versions := range map[string]*kversion.Versions{"with topic ids": kversion.Stable(), "without": withoutIDs} {
		t.Run(name, func(t *testing.T) {
			broker := NewBroker(t, kfake.MaxVersions(versions))
			test(t, NewRigBefore(t, broker, broker.ListenAddrs()))
		})
	}
}

// A topic is deleted and created again, and its clients never ask for topic ids; old brokers
// have none. The new topic must get all records, whatever the old one held.
func TestTopicIsRecreated(t *testing.T) {
	t.Parallel()
	forOldAndNewBrokers(t, func(t *testing.T, r *Rig) {
		c := r.Dial(t)
		Expect(t, "before", c.Produce(ProduceRequest(9, 1, Plain(0, "x", 1)))[0].Code, 0)
		r.HangUp(t, r.Dial(t), Plain(0, "ab", 7))
		Eventually(t, "they are stored", func() bool { return c.End(0) == 3 })
		r.RemakeTopic(t)
		Expect(t, "the same records", c.Produce(ProduceRequest(9, 1, Plain(0, "ab", 7))), []Answer{{0, 0, 0}})
		Expect(t, "log end", c.End(0), 2)
	})
}

// A topic was deleted and created again, but only its leader has heard of it. An equal message must
// be stored in the new topic.
func TestOnlyTheLeaderKnowsTheNewTopic(t *testing.T) {
	t.Parallel()
	r := NewRig(t)
	r.HangUp(t, r.Dial(t), Plain(0, "a", 7))
	old := r.Broker.TopicInfo(Topic).TopicID
	r.RemakeTopic(t)
	r.Broker.ControlKey(int16(kmsg.Metadata), func(req kmsg.Request) (kmsg.Response, error, bool) {
		r.Broker.KeepControl()
		if len(req.(*kmsg.MetadataRequest).Topics) == 0 || req.GetVersion() == ask.WithTopicIDs { // the session's own question, over its connection to the leader
			return nil, nil, false
		}
		resp := req.ResponseKind().(*kmsg.MetadataResponse)
		topic := kmsg.NewMetadataResponseTopic()
		topic.Topic, topic.TopicID = kmsg.StringPtr(Topic), old
		resp.Topics = append(resp.Topics, topic)
		return resp, nil, true
	})
	c := r.Dial(t)
	Expect(t, "an equal message", c.Produce(ProduceRequest(9, 1, Plain(0, "a", 7))), []Answer{{0, 0, 0}})
	Expect(t, "log end", c.End(0), 1)
}

// A client sends to a missing topic again and again. No attempt must leave anything behind.
func TestMissingTopic(t *testing.T) {
	t.Parallel()
	r := NewRig(t)
	c := r.Dial(t)
	var asked atomic.Int32
	r.Broker.ControlKey(int16(kmsg.InitProducerID), func(kmsg.Request) (kmsg.Response, error, bool) {
		asked.Add(1)
		return nil, nil, false
	})
	Expect(t, "an existing topic", c.Produce(ProduceRequest(9, -1, Plain(0, "a", 1)))[0].Code, 0)
	for i := range 200 {
		req := ProduceRequest(9, -1, Plain(0, "a", int64(i)))
		req.Topics[0].Topic = "nowhere"
		Expect(t, "a missing topic", c.Produce(req)[0].Code, 3)
	}
	Expect(t, "open copies", r.OpenCopies(), 0)
	if n := asked.Load(); n > 2 {
		t.Errorf("%d producer ids were asked for", n)
	}
}

// A client writes to more topics at once than a session remembers. The brokers are not asked about
// them again for each request.
func TestRequestsForManyTopics(t *testing.T) {
	t.Parallel()
	names := make([]string, ask.MaxConfirmed+500)
	for i := range names {
		names[i] = fmt.Sprint("topic-", i)
	}
	broker := fake.Start(t, kfake.SeedTopics(1, names...))
	r := NewRigBefore(t, broker, broker.ListenAddrs(), func(c *proxy.Config) { c.MemoryBudget, c.GiveUp = 64<<20, time.Minute })
	req := ProduceRequest(9, -1)
	req.Topics = nil
	for _, name := range names {
		one := ProduceRequest(9, -1, Plain(0, "a", 1)).Topics[0]
		one.Topic = name
		req.Topics = append(req.Topics, one)
	}
	c := r.Dial(t)
	Expect(t, "answers", len(c.Produce(req)), len(names))
	var asked atomic.Int32
	broker.ControlKey(int16(kmsg.Metadata), func(kmsg.Request) (kmsg.Response, error, bool) {
		broker.KeepControl()
		asked.Add(1)
		return nil, nil, false
	})
	Expect(t, "answers", len(c.Produce(req)), len(names))
	Expect(t, "questions", asked.Load(), 0)
}
