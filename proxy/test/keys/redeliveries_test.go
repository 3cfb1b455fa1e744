package proxy

import (
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"go.uber.org/zap"

	"github.com/oncegate/oncegate/internal/records"
	"github.com/oncegate/oncegate/proxy/keyed"
	"github.com/oncegate/oncegate/test/batches"
	"github.com/oncegate/oncegate/test/fake"
	"github.com/oncegate/oncegate/test/redis"
)

// deliver sends one batch with a new client. Each record has the key "k" and the id "1", and is
// given as its value, followed by further headers: "a try=2". The value "-" is a tombstone.
func (r *rig) deliver(t *testing.T, all ...string) {
	t.Helper()
	client := r.client(t, kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ManualFlushing())
	defer client.Close()
	var failed kgo.FirstErrPromise
	for _, text := range all {
		words := strings.Fields(text + " id=1")
		record := &kgo.Record{Key: []byte("k")}
		if words[0] != "-" {
			record.Value = []byte(words[0])
		}
		for _, pair := range words[1:] {
			name, value, _ := strings.Cut(pair, "=")
			record.Headers = append(record.Headers, kgo.RecordHeader{Key: name, Value: []byte(value)})
		}
		client.Produce(t.Context(), record, failed.Promise())
	}
	if err := client.Flush(t.Context()); err != nil || failed.Err() != nil {
		t.Fatal(err, failed.Err())
	}
}

func withTry(c *Config) { c.Keys.Rules[0].Deliveries = "try" }

// A message, its attempts, its dead letter, and its tombstone. traceparent makes no new message.
var attempts = []string{"a", "a traceparent=1", "a retry_topic-attempts=2", "a retry_topic-attempts=3", "a kafka_dlt-original-offset=7", "a try=2", "-"}

func TestEachDeliveryIsStoredOnce(t *testing.T) {
	t.Parallel()
	for name, rule := range map[string]func(*Config){
		"header":  byHeader,
		"key":     func(c *Config) { byHeader(c); c.Keys.Rules[0].By = records.ByKey },
		"content": byContent,
		"shared":  sharing(t, redis.Start(t)),
	} {
		r := newRig(t, rule, withTry)
		for _, one := range attempts {
			r.deliver(t, one, one)
		}
		r.deliver(t, attempts...)
		expect(t, name, r.direct(t).end(0), 6)
	}
}

func TestObserveCountsNoNewDelivery(t *testing.T) {
	t.Parallel()
	r := newRig(t, byHeader, withTry, func(c *Config) { c.Keys.Rules[0].Observe = true })
	r.deliver(t, attempts...)
	expect(t, "repeated", r.Stats().KeysRepeated.Load(), 1)
}

// Keys that are read from the topic are the same as those of the client's batches.
func TestDeliveriesAreReadFromTheirTopic(t *testing.T) {
	t.Parallel()
	before := newRig(t, byHeader, withTry)
	before.deliver(t, attempts[2:]...)
	r := newRigBefore(t, before.broker, before.broker.ListenAddrs(), byHeader, withTry, func(c *Config) {
		c.Keys.Rebuild, c.Keys.Journal.Dir, c.Keys.Journal.Log = true, t.TempDir(), zap.NewNop()
	})
	eventually(t, "the keys are read", func() bool { return !r.KeyStats().Rebuilding })
	r.deliver(t, attempts[2:]...)
	expect(t, "after the repeats", r.direct(t).end(0), 5)
	r.deliver(t, "a")
	expect(t, "after a new one", r.direct(t).end(0), 6)
}

// A batch is stored, and its client gets an error. Another client sends only some of its records.
// Then the log has to tell which deliveries the slot holds.
func TestDeliveriesAreFoundInTheirSlot(t *testing.T) {
	t.Parallel()
	r, l := newLyingRig(t, func(_, answer []byte) ([]byte, bool) { return errorInstead(answer, 7), false }, byHeader, withTry)
	batch := func(tries ...string) testBatchOf {
		var all []kmsg.Record
		for _, try := range tries {
			all = append(all, kmsg.Record{Value: []byte("a"), Headers: []kmsg.Header{{Key: "id", Value: []byte("1")}, {Key: "try", Value: []byte(try)}}})
		}
		return all
	}
	l.once()
	expect(t, "first", r.dial(t).produce(batch("1", "2", "3").request())[0].code, 7)
	r.deliver(t, "a try=2", "a try=4")
	r.deliver(t, "a try=1", "a try=3")
	expect(t, "log end", r.direct(t).end(0), 4)
}

// testBatchOf is a batch without a producer id, for partition 0.
type testBatchOf []kmsg.Record

func (all testBatchOf) request() *kmsg.ProduceRequest {
	header := batches.Plain()
	header.FirstTimestamp, header.MaxTimestamp = recent, recent
	req := produceRequest(9, 1, plain(0, "a", recent))
	req.Topics[0].Partitions[0].Records = batches.Of(header, all...)
	return req
}

func TestARetryCounterIsNamed(t *testing.T) {
	t.Parallel()
	for _, observe := range []bool{false, true} {
		r := newRig(t, byHeader, func(c *Config) { c.Keys.Rules[0].Observe = observe })
		r.deliver(t, "a x-attempt=1", "a traceparent=1")
		aboutTheProducer := func(n Notice) bool {
			return strings.Contains(n.What, "restarted without enforce") || strings.Contains(n.What, "the offset -1") || strings.Contains(n.What, "came again")
		}
		expect(t, "notices about a record that is stored", len(slices.DeleteFunc(r.Notices(), aboutTheProducer)), 0)
		r.deliver(t, "a x-attempt=1 oncegate-again=1", "a traceparent=2 retryCount=2")
		r.deliver(t, "a retryCount=3")
		n := r.saidOnce(t, "looks like a retry counter", "IDEMPOTENCY_DELIVERY_HEADERS")
		expect(t, "topic and header", n.Topic+" "+n.Detail, testTopic+" retryCount")
	}
}

// A value, its tombstone, and the value again, on a compacted topic. With the same id, the last
// one is a late retry, and must not undo the deletion. Equal content proves nothing there.
func TestAValueBehindItsTombstone(t *testing.T) {
	t.Parallel()
	for by, want := range map[records.By]int64{records.ByHeader: 2, records.ByKey: 3, records.ByContent: 3} {
		broker := fake.Start(t)
		r := newRigBefore(t, broker, broker.ListenAddrs(), byHeader, func(c *Config) { c.Keys.Rules[0].By = by })
		if _, err := kadm.NewClient(r.client(t)).CreateTopic(t.Context(), 1, 1, map[string]*string{"cleanup.policy": kadm.StringPtr("compact")}, testTopic); err != nil {
			t.Fatal(err)
		}
		for _, one := range []string{"a", "-", "a"} {
			r.deliver(t, one)
		}
		expect(t, "log end", r.direct(t).end(0), want)
		r.deliver(t, "a oncegate-again=1")
		expect(t, "meant again", r.direct(t).end(0), want+1)
		if by != records.ByHeader {
			r.saidOnce(t, "it is compacted", "header:NAME")
		}
	}
}

// An excluded topic gets the next rule that names it, or none.
func TestExcludedTopics(t *testing.T) {
	t.Parallel()
	for topics, want := range map[string]int64{"other,ord*": 1, "*,!*-retry*": 1, "*,!ord*": 2} {
		r := newRig(t, byHeader, func(c *Config) {
			c.Keys.Rules[0].Topics = topics
			c.Keys.Rules = append(c.Keys.Rules, keyed.Rule{Topics: "*", Header: "id", Observe: true})
		})
		r.deliver(t, "a", "a")
		expect(t, topics, r.direct(t).end(0), want)
		expect(t, topics+": observed", int64(r.Stats().KeysRepeated.Load()), want-1)
	}
}
