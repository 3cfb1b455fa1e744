package telemetry

import (
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/internal/report/counts"
	"github.com/oncegate/oncegate/internal/report/notice"
	"github.com/oncegate/oncegate/test/kit/raw"
)

func (r *rig) ask(c *raw.Conn, req kmsg.Request) {
	r.t.Helper()
	if _, err := c.Ask(req); err != nil {
		r.t.Fatal(err)
	}
}

// A client that has learnt of an error from Metadata sends no Produce request.
func TestWritesFailWhileMetadataBarsAProducer(t *testing.T) {
	t.Parallel()
	const name = "refunds"
	r := newPage(t)
	about := &kmsg.MetadataRequest{Version: 9, Topics: []kmsg.MetadataRequestTopic{{Topic: kmsg.StringPtr(name)}}}
	shop, consumer, admin := r.dial("shop"), r.dial("consumer"), r.dial("admin")
	r.producerID(shop)
	r.ask(consumer, &kmsg.FindCoordinatorRequest{CoordinatorKey: "group"})
	r.eventually("writes fail", func() bool {
		for _, c := range []*raw.Conn{consumer, admin, shop} {
			r.ask(c, about)
		}
		return r.state("").Verdict.Level == notice.WritesFail
	})
	if s := r.await(notice.WritesFail, "UNKNOWN_TOPIC_OR_PARTITION", "shop", name); len(s.Notices[0].For) != 1 {
		t.Errorf("it blames %v", s.Notices[0].For)
	}
	r.ask(admin, &kmsg.CreateTopicsRequest{Version: 4, Topics: []kmsg.CreateTopicsRequestTopic{{Topic: name, NumPartitions: 1, ReplicationFactor: 1}}})
	r.ask(shop, about)
	if s := r.state(""); s.Verdict.Level != notice.Protected {
		t.Errorf("the topic is there, but the page has %+v", s.Notices)
	}
}

func TestOncegateAsksWhetherARareWriterWouldStillFail(t *testing.T) {
	t.Parallel()
	r := newPage(t)
	var isAsked atomic.Bool
	r.broker.ControlKey(int16(kmsg.Metadata), func(req kmsg.Request) (kmsg.Response, error, bool) {
		r.broker.KeepControl()
		if m := req.(*kmsg.MetadataRequest); m.IncludeTopicAuthorizedOperations && !m.AllowAutoTopicCreation {
			isAsked.Store(true)
		}
		return nil, nil, false
	})
	r.producerID(r.dial("shop"))
	failures, now := &r.proxy.Stats().Messages.Failures, time.Now()
	to := counts.Target{Client: "shop", Host: "loopback", Topic: "gone"}
	var before counts.Failure
	for _, at := range []time.Time{now.Add(-4 * time.Minute), now} {
		failures.Fail(to, counts.Failure{Code: kerr.UnknownTopicOrPartition.Code, Last: at})
		before = failures.All()[to]
	}
	r.eventually("the failure is confirmed", func() bool { return isAsked.Load() && failures.All()[to] != before })
	if f := failures.All()[to]; f.Since.IsZero() {
		t.Errorf("it has ended: %+v", f)
	}
}
