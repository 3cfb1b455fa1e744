package nonidempotent_test

import (
	"fmt"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/internal/kafka/wire"
	. "github.com/oncegate/oncegate/proxy/test/proxytest"
)

// leftBehind stores a batch whose client gets no success for it, and returns the request.
// Another client stays connected, so that Oncegate still trusts the broker's log.
func leftBehind(r *Rig, t *testing.T, version int16, idempotent bool) *kmsg.ProduceRequest {
	t.Helper()
	c, b := r.Dial(t), Plain(0, "a", 7)
	if idempotent {
		b = Batch{PID: c.ProducerID(), Count: 1}
	}
	r.Dial(t).Ask(kmsg.NewPtrApiVersionsRequest())
	req := ProduceRequest(version, -1, b)
	req.Topics[0].TopicID = r.Broker.TopicInfo(Topic).TopicID
	release := make(chan struct{})
	held := r.HoldProduce(release)
	c.Send(req)
	<-held
	c.Conn.Close()
	if !idempotent {
		Eventually(t, "it is open", func() bool { return r.OpenCopies() == 1 })
	}
	close(release)
	Eventually(t, "its session ends", func() bool { return r.Stats().Connections.Load() == 1 })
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
		r := NewRig(t)
		req := leftBehind(r, t, 9, idempotent)
		if err := r.Broker.DeleteTopic(Topic); err != nil {
			t.Fatal(err)
		}
		c := r.Dial(t)
		if c.Produce(req)[0].Code == wire.None {
			t.Error("got a success for a topic that does not exist")
		}
		if err := r.Broker.CreateTopic(Topic, 1, nil); err != nil {
			t.Fatal(err)
		}
		Expect(t, "once more", c.Produce(req), []Answer{{0, 0, 0}})
		Expect(t, "log end", c.End(0), 1)
	})
}

// A retry names a topic by the id that it had before it was deleted and created again. The
// broker answers that there is no such topic, and the client asks for the new id.
func TestRetryByAFormerID(t *testing.T) {
	t.Parallel()
	forBoth(t, func(t *testing.T, idempotent bool) {
		for _, version := range []int16{0, 12} { // version 12 returns topic ids
			r := NewRig(t)
			m := kmsg.NewPtrMetadataRequest()
			m.Version = version
			c := r.Dial(t)
			c.Ask(m)
			c.Conn.Close()
			req := leftBehind(r, t, 13, idempotent)
			r.RemakeTopic(t)
			Expect(t, "retry", r.Dial(t).Produce(req)[0].Code, 100)
		}
	})
}

// Clients have asked for more topics than Oncegate watches. One of the others is deleted and
// created again. The new topic must get all records, whatever the old one held.
func TestTopicIsRecreatedAmongMany(t *testing.T) {
	t.Parallel()
	forBoth(t, func(t *testing.T, idempotent bool) {
		r := NewRig(t)
		for i := range 1000 {
			r.Config.Cluster.Watch(fmt.Sprint("other", i))
		}
		m := kmsg.NewPtrMetadataRequest()
		m.Version = 12
		c := r.Dial(t)
		c.Ask(m)
		c.Conn.Close()
		req := leftBehind(r, t, 9, idempotent)
		r.RemakeTopic(t)
		c = r.Dial(t)
		Expect(t, "retry", c.Produce(req), []Answer{{0, 0, 0}})
		Expect(t, "log end", c.End(0), 1)
	})
}
