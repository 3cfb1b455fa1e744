package proxy

import (
	"fmt"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/internal/wire"
)

// leftBehind stores a batch whose client gets no success for it, and returns the request.
// Another client stays connected, so that Oncegate still trusts the broker's log.
func (r *rig) leftBehind(t *testing.T, version int16, idempotent bool) *kmsg.ProduceRequest {
	t.Helper()
	c, b := r.dial(t), plain(0, "a", 7)
	if idempotent {
		b = testBatch{pid: c.producerID(), count: 1}
	}
	r.dial(t).ask(kmsg.NewPtrApiVersionsRequest())
	req := produceRequest(version, -1, b)
	req.Topics[0].TopicID = r.broker.TopicInfo(testTopic).TopicID
	release := make(chan struct{})
	held := r.holdProduce(release)
	c.send(req)
	<-held
	c.conn.Close()
	if !idempotent {
		eventually(t, "it is open", func() bool { return r.OpenCopies() == 1 })
	}
	close(release)
	eventually(t, "its session ends", func() bool { return r.Stats().Connections.Load() == 1 })
	return req
}

func forBoth(t *testing.T, run func(t *testing.T, idempotent bool)) {
	for _, idempotent := range []bool{false, true} {
		t.Run(fmt.Sprintf("idempotent=%v", idempotent), func(t *testing.T) { run(t, idempotent) })
	}
}

// A topic is deleted, and a retry comes before the topic is created again. The client must not
// get a success, since the new topic would lack the record.
func TestRetryBetweenTwoTopics(t *testing.T) {
	t.Parallel()
	forBoth(t, func(t *testing.T, idempotent bool) {
		r := newRig(t)
		req := r.leftBehind(t, 9, idempotent)
		if err := r.broker.DeleteTopic(testTopic); err != nil {
			t.Fatal(err)
		}
		c := r.dial(t)
		if c.produce(req)[0].code == wire.None {
			t.Error("got a success for a topic that does not exist")
		}
		if err := r.broker.CreateTopic(testTopic, 1, nil); err != nil {
			t.Fatal(err)
		}
		expect(t, "once more", c.produce(req), []answerOf{{0, 0, 0}})
		expect(t, "log end", c.end(0), 1)
	})
}

// A retry names a topic by the id that it had before it was deleted and created again. The
// broker answers that there is no such topic, and the client asks for the new id.
func TestRetryByAFormerID(t *testing.T) {
	t.Parallel()
	forBoth(t, func(t *testing.T, idempotent bool) {
		for _, version := range []int16{0, 12} { // version 12 returns topic ids
			r := newRig(t)
			m := kmsg.NewPtrMetadataRequest()
			m.Version = version
			c := r.dial(t)
			c.ask(m)
			c.conn.Close()
			req := r.leftBehind(t, 13, idempotent)
			r.remakeTopic(t)
			expect(t, "retry", r.dial(t).produce(req)[0].code, 100)
		}
	})
}

// Clients have asked for more topics than Oncegate watches. One of the others is deleted and
// created again. The new topic must get all records, whatever the old one held.
func TestTopicIsRecreatedAmongMany(t *testing.T) {
	t.Parallel()
	forBoth(t, func(t *testing.T, idempotent bool) {
		r := newRig(t)
		for i := range 1000 {
			r.cfg.Cluster.Watch(fmt.Sprint("other", i))
		}
		m := kmsg.NewPtrMetadataRequest()
		m.Version = 12
		c := r.dial(t)
		c.ask(m)
		c.conn.Close()
		req := r.leftBehind(t, 9, idempotent)
		r.remakeTopic(t)
		c = r.dial(t)
		expect(t, "retry", c.produce(req), []answerOf{{0, 0, 0}})
		expect(t, "log end", c.end(0), 1)
	})
}
