package proxy

import (
	"errors"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/internal/records"
)

// A request has records with keys, and others that Oncegate does not follow. All in-sync
// replicas must have those with keys before they count as stored.
func TestKeysAreOnAllReplicas(t *testing.T) {
	t.Parallel()
	r := newRig(t, byHeader, func(c *Config) { c.Stamp, c.RaiseAcks = false, false })
	var acks int16
	r.broker.ControlKey(int16(kmsg.Produce), func(req kmsg.Request) (kmsg.Response, error, bool) {
		acks = req.(*kmsg.ProduceRequest).Acks
		return nil, nil, false
	})
	with := plain(0, "", recent)
	with.ids = "1"
	expect(t, "answers", r.dial(t).produce(produceRequest(9, 1, with, plain(1, "a", recent))), []answerOf{{0, 0, 0}, {1, 0, 0}})
	expect(t, "acks", acks, -1)
}

// Oncegate can't decide on a producer's first batch. Those behind it must fail as well.
func TestKeyedBatchesFailBehindTheFirst(t *testing.T) {
	t.Parallel()
	r := newRig(t, byHeader, func(c *Config) { c.Keys.Rules[0].By = records.ByKey })
	r.broker.ControlKey(int16(kmsg.DescribeConfigs), func(kmsg.Request) (kmsg.Response, error, bool) { return nil, errors.New("closed by the test"), true })
	c := r.dial(t)
	b := plain(0, "a", recent)
	b.pid, b.epoch = c.producerID(), 0
	for first, want := range []int16{7, 45} {
		b.first = int32(first)
		expect(t, "answer", c.produce(produceRequest(9, -1, b))[0].code, want)
	}
	for first := range int32(2) {
		b.first = first
		expect(t, "retry", c.produce(produceRequest(9, -1, b))[0].code, 0)
	}
}

// The brokers give Oncegate no producer ids. Then keys are not used, and a client's own
// sequences count. Without STATE_DIR, such a client would lend its own id.
func TestKeysWithoutProducerIDs(t *testing.T) {
	t.Parallel()
	r := newRig(t, keysIn(t.TempDir()))
	c := r.dial(t)
	b := plain(0, "a", recent)
	b.pid, b.epoch = c.producerID(), 0
	r.broker.ControlKey(int16(kmsg.InitProducerID), func(req kmsg.Request) (kmsg.Response, error, bool) {
		r.broker.KeepControl()
		a := req.ResponseKind().(*kmsg.InitProducerIDResponse)
		a.ErrorCode = 31 // CLUSTER_AUTHORIZATION_FAILED
		return a, nil, true
	})
	for i := range int64(3) {
		b.first = int32(i)
		expect(t, "answer", c.produce(produceRequest(9, -1, b)), []answerOf{{0, 0, i}})
	}
	r.logged(t, "the ids of a topic's messages are not used")
}

// A client names its topic only by the id, and Oncegate does not know that yet. The client
// notices nothing, whether the topic has a rule or not.
func TestKeysByTopicID(t *testing.T) {
	t.Parallel()
	for _, rule := range []string{testTopic, "another"} {
		r := newKeyedRig(t, func(c *Config) { c.Keys.Rules[0].Topics = rule })
		ask, name := kmsg.NewPtrMetadataRequest(), testTopic
		ask.Version, ask.Topics = 12, []kmsg.MetadataRequestTopic{{Topic: &name}}
		req := produceRequest(13, 1, plain(0, "a", recent))
		req.Topics[0].Topic, req.Topics[0].TopicID = "", r.direct(t).ask(ask).(*kmsg.MetadataResponse).Topics[0].TopicID
		expect(t, "first", r.dial(t).produce(req), []answerOf{{0, 0, 0}})
		r.dial(t).produce(req)
		expect(t, "log end", r.direct(t).end(0), map[string]int64{testTopic: 1, "another": 2}[rule])
		req.Topics[0].TopicID[0]++
		expect(t, "no such topic", r.dial(t).produce(req)[0].code, 100)
	}
}

// Messages that a broker refuses leave nothing behind. Some clients send refused ones for days.
func TestRefusedKeysAreForgotten(t *testing.T) {
	t.Parallel()
	r := newKeyedRig(t)
	r.broker.ControlKey(int16(kmsg.Produce), func(req kmsg.Request) (kmsg.Response, error, bool) { return refusal(req, 29), nil, true })
	c := r.dial(t)
	expect(t, "answer", c.produce(produceRequest(9, 1, plain(0, "ab", recent)))[0].code, 29)
	expect(t, "pending keys", r.KeyStats().Pending, 0)
	expect(t, "another try", c.produce(produceRequest(9, 1, plain(0, "b", recent))), []answerOf{{0, 0, 0}})
}

// A client gives up on messages, and nobody knows whether they are stored. Their keys are
// forgotten after the window, like those of stored ones.
func TestPendingKeysAreForgotten(t *testing.T) {
	t.Parallel()
	r := newKeyedRig(t)
	r.broker.ControlKey(int16(kmsg.Produce), func(req kmsg.Request) (kmsg.Response, error, bool) { return refusal(req, 7), nil, true })
	expect(t, "answer", r.dial(t).produce(produceRequest(9, 1, plain(0, "ab", recent)))[0].code, 7)
	c := r.claimOf(t)
	for i, pending := range []int{2, 0} {
		r.keys.Sweep(time.Now().Add(time.Duration(i+1)*2*time.Minute), 0, 0)
		expect(t, "pending keys", r.KeyStats().Pending, pending)
		c.Used -= (time.Hour + time.Minute).Milliseconds()
	}
}

// A client writes to a partition that does not exist. It gets the same error as from a broker.
func TestKeysInNoPartition(t *testing.T) {
	t.Parallel()
	r := newKeyedRig(t)
	expect(t, "answers", r.dial(t).produce(produceRequest(9, 1, plain(99, "a", recent), plain(0, "b", recent))), []answerOf{{99, 3, -1}, {0, 0, 0}})
}

// A topic is so new that the broker does not know it yet when Oncegate asks. The client has to try
// again, and then the message is stored once.
func TestKeysOfANewTopic(t *testing.T) {
	t.Parallel()
	r := newKeyedRig(t)
	asked := false
	r.broker.ControlKey(int16(kmsg.Metadata), func(req kmsg.Request) (kmsg.Response, error, bool) {
		r.broker.KeepControl()
		if asked || len(req.(*kmsg.MetadataRequest).Topics) == 0 {
			return nil, nil, false
		}
		asked = true
		a := req.ResponseKind().(*kmsg.MetadataResponse)
		topic, name := kmsg.NewMetadataResponseTopic(), testTopic
		topic.Topic, topic.ErrorCode = &name, 3
		a.Topics = append(a.Topics, topic)
		return a, nil, true
	})
	for _, want := range []answerOf{{0, 3, -1}, {0, 0, 0}, {0, 0, 0}} {
		expect(t, "answer", r.dial(t).produce(produceRequest(9, 1, plain(0, "a", recent))), []answerOf{want})
	}
	expect(t, "log end", r.direct(t).end(0), 1)
	if n := r.logs.FilterMessageSnippet("the ids of a topic's messages are not used").Len(); n > 0 {
		t.Error("the log says that keys are not used")
	}
}

// Oncegate can't learn the name of a topic for a producer's first batch. The batch behind it must
// fail as well.
func TestKeyedBatchesFailBehindAnUnknownID(t *testing.T) {
	t.Parallel()
	r := newKeyedRig(t)
	ask, name := kmsg.NewPtrMetadataRequest(), testTopic
	ask.Version, ask.Topics = 12, []kmsg.MetadataRequestTopic{{Topic: &name}}
	id := r.direct(t).ask(ask).(*kmsg.MetadataResponse).Topics[0].TopicID
	var known atomic.Bool
	r.broker.ControlKey(int16(kmsg.Metadata), func(req kmsg.Request) (kmsg.Response, error, bool) {
		r.broker.KeepControl()
		return req.ResponseKind(), nil, !known.Load() && len(req.(*kmsg.MetadataRequest).Topics) > 0
	})
	c := r.dial(t)
	pid := c.producerID()
	send := func(first int32) int16 {
		b := plain(0, string('a'+first), recent)
		b.pid, b.epoch, b.first = pid, 0, first
		req := produceRequest(13, -1, b)
		req.Topics[0].Topic, req.Topics[0].TopicID = "", id
		return c.produce(req)[0].code
	}
	expect(t, "the first batch", send(0), 100)
	known.Store(true)
	expect(t, "the second one, then both again", []int16{send(1), send(0), send(1)}, []int16{45, 0, 0})
}

// Oncegate's user may not ask whether a topic is compacted. Its producers have to wait, and the log
// must say why.
func TestRecordKeysWithoutDescribeConfigs(t *testing.T) {
	t.Parallel()
	r := newRig(t, byHeader, func(c *Config) { c.Keys.Rules[0].By = records.ByKey })
	r.broker.ControlKey(int16(kmsg.DescribeConfigs), func(req kmsg.Request) (kmsg.Response, error, bool) {
		r.broker.KeepControl()
		a := req.ResponseKind().(*kmsg.DescribeConfigsResponse)
		a.Resources = []kmsg.DescribeConfigsResponseResource{{ErrorCode: 29}}
		return a, nil, true
	})
	for range 2 {
		expect(t, "answer", r.dial(t).produce(produceRequest(9, 1, plain(0, "a", recent)))[0].code, 7)
	}
	expect(t, "lines in the log", r.logs.FilterMessageSnippet("needs DESCRIBE_CONFIGS").Len(), 1)
}
