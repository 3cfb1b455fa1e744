package proxy

import (
	"fmt"
	"net"
	"strconv"
	"sync/atomic"
	"testing"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/dedup"
	"github.com/oncegate/oncegate/internal/wire"
	"github.com/oncegate/oncegate/proxy/internal/produce/ownids"
)

// lag makes a broker say that it doesn't know the topic.
type lag struct {
	metadata atomic.Bool
	produce  atomic.Int32 // refuses batches while it is 1; a higher number counts down with each batch
}

func newLag(broker *kfake.Cluster) *lag {
	l := &lag{}
	code := func(id [16]byte) int16 {
		if id == [16]byte{} {
			return dedup.CodeUnknownTopicOrPartition
		}
		return dedup.CodeUnknownTopicID
	}
	host, port, _ := net.SplitHostPort(broker.ListenAddrs()[0])
	number, _ := strconv.Atoi(port)
	broker.ControlKey(int16(kmsg.Metadata), func(req kmsg.Request) (kmsg.Response, error, bool) {
		broker.KeepControl()
		resp := req.ResponseKind().(*kmsg.MetadataResponse)
		resp.Brokers = []kmsg.MetadataResponseBroker{{Host: host, Port: int32(number)}}
		for _, asked := range req.(*kmsg.MetadataRequest).Topics {
			resp.Topics = append(resp.Topics, kmsg.MetadataResponseTopic{Topic: asked.Topic, TopicID: asked.TopicID, ErrorCode: code(asked.TopicID)})
		}
		return resp, nil, l.metadata.Load() && len(resp.Topics) > 0
	})
	broker.ControlKey(int16(kmsg.Produce), func(req kmsg.Request) (kmsg.Response, error, bool) {
		broker.KeepControl()
		if len(req.(*kmsg.ProduceRequest).Topics) == 0 { // Oncegate checks a login
			return nil, nil, false
		}
		if n := l.produce.Load(); n != 1 {
			l.produce.Store(max(0, n-1))
			return nil, nil, false
		}
		id := req.(*kmsg.ProduceRequest).Topics[0].TopicID
		resp := refusal(req, code(id)).(*kmsg.ProduceResponse)
		resp.Topics[0].TopicID = id
		return resp, nil, true
	})
	return l
}

// A batch is stored, and its answer is lost. Its retry comes while the broker doesn't know the topic.
// The client gets the broker's error, and its records are stored once.
func TestRetryWhileTopicIsUnknown(t *testing.T) {
	t.Parallel()
	for _, unknownTo := range []string{"Produce", "both", "Metadata"} {
		for _, by := range []string{"name", "id", "new id"} { // Oncegate has never seen the name of a new id
			for _, login := range []bool{false, true} {
				for _, idempotent := range []bool{false, true} {
					t.Run(fmt.Sprintf("to %s, by %s, login=%v, idempotent=%v", unknownTo, by, login, idempotent), func(t *testing.T) {
						t.Parallel()
						retryWhileTopicIsUnknown(t, unknownTo, by, login, idempotent)
					})
				}
			}
		}
	}
}

func retryWhileTopicIsUnknown(t *testing.T, unknownTo, by string, login, idempotent bool) {
	opts := []kfake.Opt{kfake.NumBrokers(1), kfake.SeedTopics(1, testTopic)}
	if login {
		opts = append(opts, kfake.EnableSASL(), kfake.Superuser("PLAIN", "root", "cherry"))
	}
	broker, err := kfake.NewCluster(opts...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(broker.Close)
	cut, l := newCutter(t, broker.ListenAddrs()[0]), newLag(broker)
	r := newRigBefore(t, broker, []string{cut.addr})
	r.addr = r.Addr().String()
	dial := func() *testClient {
		if login {
			return r.dial(t).as("root", "cherry")
		}
		return r.dial(t)
	}
	c := dial()
	if by == "id" {
		m := kmsg.NewPtrMetadataRequest()
		m.Version = 12
		c.ask(m)
	}
	pid, unknown := c.producerID(), int16(dedup.CodeUnknownTopicOrPartition)
	request := func(first int32, values string) *kmsg.ProduceRequest {
		b := plain(0, values, 7)
		if idempotent {
			b.pid, b.epoch, b.first = pid, 0, first
		}
		req := produceRequest(9, -1, b)
		if by != "name" {
			req.Version, req.Topics[0].TopicID = ownids.NamesByID, broker.TopicInfo(testTopic).TopicID
		}
		return req
	}
	if by != "name" {
		unknown = dedup.CodeUnknownTopicID
	}
	expect(t, "first", c.produce(request(0, "x")), []answerOf{{0, 0, 0}})

	retry := request(1, "ab")
	l.produce.Store(2)
	cut.nextAnswers(1)
	if login || idempotent {
		c.send(retry)
		c.mustBeClosed()
	} else {
		expect(t, "Oncegate's own retry", c.produce(retry)[0].code, unknown)
	}
	l.metadata.Store(unknownTo != "Produce")
	if unknownTo == "Metadata" { // the broker learns of the topic right after each question
		l.produce.Store(0)
	}
	c = dial()
	got := c.produce(retry)
	if got[0].code != wire.None {
		expect(t, "retry", got[0].code, unknown)
		l.metadata.Store(false)
		l.produce.Store(0)
		got = c.produce(retry)
		if idempotent && got[0].code == wire.RequestTimedOut { // it may be held back once
			got = c.produce(retry)
		}
	}
	expect(t, "last retry", got, []answerOf{{0, 0, 1}})
	l.metadata.Store(false)
	l.produce.Store(0)
	expect(t, "equal records", c.produce(request(3, "ab")), []answerOf{{0, 0, 3}})
	expect(t, "log end", c.end(0), 5)
}
