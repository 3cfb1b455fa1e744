package ids_test

import (
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/internal/kafka/records"
	"github.com/oncegate/oncegate/proxy"
	. "github.com/oncegate/oncegate/proxy/test/proxytest"
)

// A request has records with ids, and others that Oncegate does not follow. All in-sync
// replicas must have those with ids before they count as stored.
func TestIDsAreOnAllReplicas(t *testing.T) {
	t.Parallel()
	r := NewRig(t, ByHeader, func(c *proxy.Config) { c.Stamp, c.RaiseAcks = false, false })
	var acks int16
	r.Broker.ControlKey(int16(kmsg.Produce), func(req kmsg.Request) (kmsg.Response, error, bool) {
		acks = req.(*kmsg.ProduceRequest).Acks
		return nil, nil, false
	})
	with := Plain(0, "", Recent)
	with.IDs = "1"
	Expect(t, "answers", r.Dial(t).Produce(ProduceRequest(9, 1, with, Plain(1, "a", Recent))), []Answer{{0, 0, 0}, {1, 0, 0}})
	Expect(t, "acks", acks, -1)
}

// Oncegate can't decide on a producer's first batch. Those behind it must fail as well.
func TestRuledBatchesFailBehindTheFirst(t *testing.T) {
	t.Parallel()
	r := NewRig(t, ByHeader, NotFilling, func(c *proxy.Config) { c.IDs.Rules[0].By = records.ByKey })
	r.Broker.ControlKey(int16(kmsg.DescribeConfigs), func(req kmsg.Request) (kmsg.Response, error, bool) {
		a := req.ResponseKind().(*kmsg.DescribeConfigsResponse)
		a.Resources = []kmsg.DescribeConfigsResponseResource{{ErrorCode: 7}}
		return a, nil, true
	})
	c := r.Dial(t)
	b := Plain(0, "a", Recent)
	b.PID, b.Epoch = c.ProducerID(), 0
	for first, want := range []int16{7, 45} {
		b.First = int32(first)
		Expect(t, "answer", c.Produce(ProduceRequest(9, -1, b))[0].Code, want)
	}
	for first := range int32(2) {
		b.First = first
		Expect(t, "retry", c.Produce(ProduceRequest(9, -1, b))[0].Code, 0)
	}
}

// The brokers give Oncegate no producer ids. Then ids are not used, and a client's own
// sequences count. Without STATE_DIR, such a client would lend its own id.
func TestIDsWithoutProducerIDs(t *testing.T) {
	t.Parallel()
	r := NewRig(t, idsIn(t.TempDir()))
	c := r.Dial(t)
	b := Plain(0, "a", Recent)
	b.PID, b.Epoch = c.ProducerID(), 0
	r.Broker.ControlKey(int16(kmsg.InitProducerID), func(req kmsg.Request) (kmsg.Response, error, bool) {
		r.Broker.KeepControl()
		a := req.ResponseKind().(*kmsg.InitProducerIDResponse)
		a.ErrorCode = 31 // CLUSTER_AUTHORIZATION_FAILED
		return a, nil, true
	})
	for i := range int64(3) {
		b.First = int32(i)
		Expect(t, "answer", c.Produce(ProduceRequest(9, -1, b)), []Answer{{0, 0, i}})
	}
	r.Logged(t, "a topic's rule is not enforced")
}

// A client names its topic only by the id, and Oncegate does not know that yet. The client
// notices nothing, whether the topic has a rule or not.
func TestIDsByTopicID(t *testing.T) {
	t.Parallel()
	for _, rule := range []string{Topic, "another"} {
		r := NewRuledRig(t, func(c *proxy.Config) { c.IDs.Rules[0].Topics = rule })
		ask, name := kmsg.NewPtrMetadataRequest(), Topic
		ask.Version, ask.Topics = 12, []kmsg.MetadataRequestTopic{{Topic: &name}}
		req := ProduceRequest(13, 1, Plain(0, "a", Recent))
		req.Topics[0].Topic, req.Topics[0].TopicID = "", r.Direct(t).Ask(ask).(*kmsg.MetadataResponse).Topics[0].TopicID
		Expect(t, "first", r.Dial(t).Produce(req), []Answer{{0, 0, 0}})
		r.Dial(t).Produce(req)
		Expect(t, "log end", r.Direct(t).End(0), map[string]int64{Topic: 1, "another": 2}[rule])
		req.Topics[0].TopicID[0]++
		Expect(t, "no such topic", r.Dial(t).Produce(req)[0].Code, 100)
	}
}

// Messages that a broker refuses leave nothing behind. Some clients send refused ones for days.
func TestRefusedIDsAreForgotten(t *testing.T) {
	t.Parallel()
	r := NewRuledRig(t)
	r.Broker.ControlKey(int16(kmsg.Produce), func(req kmsg.Request) (kmsg.Response, error, bool) { return Refusal(req, 29), nil, true })
	c := r.Dial(t)
	Expect(t, "answer", c.Produce(ProduceRequest(9, 1, Plain(0, "ab", Recent)))[0].Code, 29)
	Expect(t, "pending keys", r.IDStats().Pending, 0)
	Expect(t, "another try", c.Produce(ProduceRequest(9, 1, Plain(0, "b", Recent))), []Answer{{0, 0, 0}})
}

// A client gives up on messages, and nobody knows whether they are stored. Their ids are
// forgotten after the window, like those of stored ones.
func TestPendingIDsAreForgotten(t *testing.T) {
	t.Parallel()
	r := NewRuledRig(t, NotFilling)
	r.Broker.ControlKey(int16(kmsg.Produce), func(req kmsg.Request) (kmsg.Response, error, bool) { return Refusal(req, InDoubt), nil, true })
	Expect(t, "answer", r.Dial(t).Produce(ProduceRequest(9, 1, Plain(0, "ab", Recent)))[0].Code, InDoubt)
	c := claimOf(r, t)
	for i, pending := range []int{2, 0} {
		r.IDs.Sweep(time.Now().Add(time.Duration(i+1)*2*time.Minute), 0, 0)
		Expect(t, "pending keys", r.IDStats().Pending, pending)
		c.Used -= (time.Hour + time.Minute).Milliseconds()
	}
}

// A client writes to a partition that does not exist. It gets the same error as from a broker.
func TestIDsInNoPartition(t *testing.T) {
	t.Parallel()
	r := NewRuledRig(t)
	Expect(t, "answers", r.Dial(t).Produce(ProduceRequest(9, 1, Plain(99, "a", Recent), Plain(0, "b", Recent))), []Answer{{99, 3, -1}, {0, 0, 0}})
}

// A topic is so new that the broker does not know it yet when Oncegate asks. The client has to try
// again, and then the message is stored once.
func TestIDsOfANewTopic(t *testing.T) {
	t.Parallel()
	r := NewRuledRig(t, NotFilling)
	asked := false
	r.Broker.ControlKey(int16(kmsg.Metadata), func(req kmsg.Request) (kmsg.Response, error, bool) {
		r.Broker.KeepControl()
		if asked || len(req.(*kmsg.MetadataRequest).Topics) == 0 {
			return nil, nil, false
		}
		asked = true
		a := req.ResponseKind().(*kmsg.MetadataResponse)
		topic, name := kmsg.NewMetadataResponseTopic(), Topic
		topic.Topic, topic.ErrorCode = &name, 3
		a.Topics = append(a.Topics, topic)
		return a, nil, true
	})
	for _, want := range []Answer{{0, 3, -1}, {0, 0, 0}, {0, 0, 0}} {
		Expect(t, "answer", r.Dial(t).Produce(ProduceRequest(9, 1, Plain(0, "a", Recent))), []Answer{want})
	}
	Expect(t, "log end", r.Direct(t).End(0), 1)
	if n := r.Logs.FilterMessageSnippet("a topic's rule is not enforced").Len(); n > 0 {
		t.Error("the log says that keys are not used")
	}
}

// Oncegate can't learn the name of a topic for a producer's first batch. The batch behind it must
// fail as well.
func TestRuledBatchesFailBehindAnUnknownID(t *testing.T) {
	t.Parallel()
	r := NewRuledRig(t, NotFilling)
	ask, name := kmsg.NewPtrMetadataRequest(), Topic
	ask.Version, ask.Topics = 12, []kmsg.MetadataRequestTopic{{Topic: &name}}
	id := r.Direct(t).Ask(ask).(*kmsg.MetadataResponse).Topics[0].TopicID
	var known atomic.Bool
	r.Broker.ControlKey(int16(kmsg.Metadata), func(req kmsg.Request) (kmsg.Response, error, bool) {
		r.Broker.KeepControl()
		return req.ResponseKind(), nil, !known.Load() && len(req.(*kmsg.MetadataRequest).Topics) > 0
	})
	c := r.Dial(t)
	pid := c.ProducerID()
	send := func(first int32) int16 {
		b := Plain(0, string('a'+first), Recent)
		b.PID, b.Epoch, b.First = pid, 0, first
		req := ProduceRequest(13, -1, b)
		req.Topics[0].Topic, req.Topics[0].TopicID = "", id
		return c.Produce(req)[0].Code
	}
	Expect(t, "the first batch", send(0), 100)
	known.Store(true)
	Expect(t, "the second one, then both again", []int16{send(1), send(0), send(1)}, []int16{45, 0, 0})
}

// Oncegate's user may not ask whether a topic is compacted. Its producers have to wait, and the log
// must say why.
func TestRecordKeysWithoutDescribeConfigs(t *testing.T) {
	t.Parallel()
	r := NewRig(t, ByHeader, NotFilling, func(c *proxy.Config) { c.IDs.Rules[0].By = records.ByKey })
	r.Broker.ControlKey(int16(kmsg.DescribeConfigs), func(req kmsg.Request) (kmsg.Response, error, bool) {
		r.Broker.KeepControl()
		a := req.ResponseKind().(*kmsg.DescribeConfigsResponse)
		a.Resources = []kmsg.DescribeConfigsResponseResource{{ErrorCode: 29}}
		return a, nil, true
	})
	for range 2 {
		Expect(t, "answer", r.Dial(t).Produce(ProduceRequest(9, 1, Plain(0, "a", Recent)))[0].Code, 7)
	}
	Expect(t, "lines in the log", r.Logs.FilterMessageSnippet("needs DESCRIBE_CONFIGS").Len(), 1)
}
