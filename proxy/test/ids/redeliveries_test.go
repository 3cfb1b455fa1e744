package ids_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"
	"go.uber.org/zap"

	"github.com/oncegate/oncegate/internal/kafka/records"
	"github.com/oncegate/oncegate/proxy"
	"github.com/oncegate/oncegate/proxy/ids/idtable"
	. "github.com/oncegate/oncegate/proxy/test/proxytest"
	"github.com/oncegate/oncegate/test/kit/batches"
	"github.com/oncegate/oncegate/test/kit/fake"
	"github.com/oncegate/oncegate/test/kit/redis"
)

func withTry(c *proxy.Config) { c.IDs.Rules[0].Deliveries = "try" }

// A message, its attempts, its dead letter, and its tombstone. traceparent makes no new message.
var attempts = []string{"a", "a traceparent=1", "a retry_topic-attempts=2", "a retry_topic-attempts=3", "a kafka_dlt-original-offset=7", "a try=2", "-"}

func TestEachDeliveryIsStoredOnce(t *testing.T) {
	t.Parallel()
	for name, rule := range map[string]func(*proxy.Config){
		"header":  ByHeader,
		"key":     func(c *proxy.Config) { ByHeader(c); c.IDs.Rules[0].By = records.ByKey },
		"content": ByContent,
		"shared":  Sharing(t, redis.Start(t)),
	} {
		r := NewRig(t, rule, withTry)
		for _, one := range attempts {
			r.Deliver(t, one, one)
		}
		r.Deliver(t, attempts...)
		Expect(t, name, r.Direct(t).End(0), 6)
	}
}

func TestObserveCountsNoNewDelivery(t *testing.T) {
	t.Parallel()
	r := NewRig(t, ByHeader, withTry, func(c *proxy.Config) { c.IDs.Rules[0].Observe = true })
	r.Deliver(t, attempts...)
	Expect(t, "repeated", r.Stats().IDsRepeated.Load(), 1)
}

// Ids that are read from the topic are the same as those of the client's batches.
func TestDeliveriesAreReadFromTheirTopic(t *testing.T) {
	t.Parallel()
	before := NewRig(t, ByHeader, withTry)
	before.Deliver(t, attempts[2:]...)
	r := NewRigBefore(t, before.Broker, before.Broker.ListenAddrs(), ByHeader, withTry, func(c *proxy.Config) {
		c.IDs.Rebuild, c.IDs.Journal.Dir, c.IDs.Journal.Log = true, t.TempDir(), zap.NewNop()
	})
	Eventually(t, "the keys are read", func() bool { return !r.IDStats().Rebuilding })
	r.Deliver(t, attempts[2:]...)
	Expect(t, "after the repeats", r.Direct(t).End(0), 5)
	r.Deliver(t, "a")
	Expect(t, "after a new one", r.Direct(t).End(0), 6)
}

// A batch is stored, and its client gets an error. Another client sends only some of its records.
// Then the log has to tell which deliveries the slot holds.
func TestDeliveriesAreFoundInTheirSlot(t *testing.T) {
	t.Parallel()
	r, l := NewLyingRig(t, WithCode(InDoubt), ByHeader, withTry)
	batch := func(tries ...string) testBatchOf {
		var all []kmsg.Record
		for _, try := range tries {
			all = append(all, kmsg.Record{Value: []byte("a"), Headers: []kmsg.Header{{Key: "id", Value: []byte("1")}, {Key: "try", Value: []byte(try)}}})
		}
		return all
	}
	l.Once()
	Expect(t, "first", r.Dial(t).Produce(batch("1", "2", "3").request())[0].Code, InDoubt)
	r.Deliver(t, "a try=2", "a try=4")
	r.Deliver(t, "a try=1", "a try=3")
	Expect(t, "log end", r.Direct(t).End(0), 4)
}

// testBatchOf is a batch without a producer id, for partition 0.
type testBatchOf []kmsg.Record

func (all testBatchOf) request() *kmsg.ProduceRequest {
	header := batches.Plain()
	header.FirstTimestamp, header.MaxTimestamp = Recent, Recent
	req := ProduceRequest(9, 1, Plain(0, "a", Recent))
	req.Topics[0].Partitions[0].Records = batches.Of(header, all...)
	return req
}

func TestARetryCounterIsNamed(t *testing.T) {
	t.Parallel()
	for _, observe := range []bool{false, true} {
		r := NewRig(t, ByHeader, func(c *proxy.Config) { c.IDs.Rules[0].Observe = observe })
		r.Deliver(t, "a x-attempt=1", "a traceparent=1")
		aboutTheProducer := func(n proxy.Notice) bool {
			return strings.Contains(n.What, "restarted without enforce") || strings.Contains(n.What, "the offset -1") || strings.Contains(n.What, "has seen repeats")
		}
		Expect(t, "notices about a record that is stored", len(slices.DeleteFunc(r.Notices(), aboutTheProducer)), 0)
		r.Deliver(t, "a x-attempt=1 oncegate-again=1", "a traceparent=2 retryCount=2")
		r.Deliver(t, "a retryCount=3")
		n := r.SaidOnce(t, "looks like a retry counter", "IDEMPOTENCY_DELIVERY_HEADERS")
		Expect(t, "topic and header", n.Topic+" "+n.Detail, Topic+" retryCount")
	}
}

func TestAdviceAboutACounter(t *testing.T) {
	t.Parallel()
	const noise = " traceparent=1 x-retry-at=2026-01-31T12:00:00Z x-request=3f2b8c1e-9d4a-4e7b-a1c5-6f0d2e8b7a94"
	for _, observe := range []bool{false, true} {
		r := NewRig(t, ByHeader, func(c *proxy.Config) { c.IDs.Rules[0].Observe = observe })
		for _, headers := range []string{"", " attempts=0", " attempts=\x00\x00", " redelivered=false", " max-retries=3", noise + " attempts=0 HandledCount=1 x-group=mail"} {
			r.Deliver(t, "a"+headers)
		}
		n := r.SaidOnce(t, "looks like a retry counter", "IDEMPOTENCY_DELIVERY_HEADERS")
		_, others, _ := strings.Cut(n.Remedy, "other headers are: ")
		Expect(t, "the counter, and the others", n.Detail+"; "+others, "HandledCount; attempts, x-group")

		r = NewRig(t, ByHeader, func(c *proxy.Config) { c.IDs.Rules[0].Observe = observe })
		r.Deliver(t, "a", "a"+noise)
		r.SaidOnce(t, "looks like a retry counter", "must not be part of the id")
	}
}

// A value, its tombstone, and the value again, on a compacted topic. With the same id, the last
// one is a late retry, and must not undo the deletion. Equal content proves nothing there.
func TestAValueBehindItsTombstone(t *testing.T) {
	t.Parallel()
	for by, want := range map[records.By]int64{records.ByHeader: 2, records.ByKey: 3, records.ByContent: 3} {
		broker := fake.Start(t)
		r := NewRigBefore(t, broker, broker.ListenAddrs(), ByHeader, func(c *proxy.Config) { c.IDs.Rules[0].By = by })
		if _, err := kadm.NewClient(r.Client(t)).CreateTopic(t.Context(), 1, 1, map[string]*string{"cleanup.policy": new("compact")}, Topic); err != nil {
			t.Fatal(err)
		}
		for _, one := range []string{"a", "-", "a"} {
			r.Deliver(t, one)
		}
		Expect(t, "log end", r.Direct(t).End(0), want)
		r.Deliver(t, "a oncegate-again=1")
		Expect(t, "meant again", r.Direct(t).End(0), want+1)
		if by != records.ByHeader {
			r.SaidOnce(t, "the topic is compacted", "header:NAME")
		}
	}
}

// An excluded topic gets the next rule that names it, or none.
func TestExcludedTopics(t *testing.T) {
	t.Parallel()
	for topics, want := range map[string]int64{"other,ord*": 1, "*,!*-retry*": 1, "*,!ord*": 2} {
		r := NewRig(t, ByHeader, func(c *proxy.Config) {
			c.IDs.Rules[0].Topics = topics
			c.IDs.Rules = append(c.IDs.Rules, idtable.Rule{Topics: "*", Header: "id", Observe: true})
		})
		r.Deliver(t, "a", "a")
		Expect(t, topics, r.Direct(t).End(0), want)
		Expect(t, topics+": observed", int64(r.Stats().IDsRepeated.Load()), want-1)
	}
}
