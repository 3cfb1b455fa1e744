package suggest

import (
	"encoding/binary"
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sr"
	"github.com/twmb/franz-go/pkg/sr/srfake"
	"google.golang.org/protobuf/encoding/protowire"

	"github.com/oncegate/oncegate/internal/ids/identity"
)

var stages = []string{"created", "paid", "shipped"}

// situations are topics as people have them. If a rule is suggested, it must stop all repeats, and
// nothing else.
var situations = []struct {
	name, want string
	fill       func(*generator)
}{
	{"an event's id beside a customer's", "rule=json:meta.eventId sure=true warning=json:customer_id warning=record-key", func(g *generator) {
		g.equal(300, func(i int) *kgo.Record {
			r := g.json(`{"meta":{"eventId":%q},"customer_id":"SECRET-%d","amount":%d}`, g.uuid(), i%40, g.IntN(500))
			r.Key = fmt.Append(nil, "SECRET-", i%40)
			return r
		})
	}},
	{"repeats with new times and traces", "rule=json:event_id sure=false doubt=repeats_differ json:ts_ms=time json:sent=time header:traceparent=trace", func(g *generator) {
		g.messages(300, func(int) func() {
			id, amount := g.uuid(), g.IntN(500)
			return func() {
				r := g.json(`{"event_id":%q,"amount":%d,"ts_ms":%d,"sent":%q}`, id, amount, g.now(), time.UnixMilli(g.now()+g.Int64N(999)).UTC().Format(time.RFC3339Nano))
				withHeaders(r, "traceparent", "00-"+g.uuid())
			}
		})
	}},
	{"Filebeat has the application's JSON in a string", "rule=json:message.event_id sure=false", func(g *generator) {
		g.messages(300, func(int) func() {
			event := fmt.Sprintf(`{"event_id":%q,"note":"a \"SECRET\"","amount":%d}`, g.uuid(), g.IntN(500))
			return func() { g.json(`{"ts_ms":%d,"message":%q}`, g.now(), event) }
		})
	}},
	{"events in a string differ only in a long text", "none=no_candidate warning=json:payload.event_id", func(g *generator) {
		for i := range 300 {
			g.json(`{"payload":%q}`, fmt.Sprintf(`{"event_id":"E-%d","text":"%s%d"}`, i%200, strings.Repeat("SECRET", 200), i))
		}
	}},
	{"a header, and values that are plain text", "rule=header:Idempotency-Key sure=true", func(g *generator) {
		g.equal(300, func(i int) *kgo.Record { return g.raw([]byte("SECRET"), "Idempotency-Key", fmt.Sprint("job.csv:", i)) })
	}},
	{"a counter that is new in each repeat", "none=no_candidate warning=json:payment_id differ=json:seq json:seq=counter", func(g *generator) {
		g.messages(300, func(int) func() {
			id, amount := g.uuid(), g.IntN(500)
			return func() { g.json(`{"seq":%d,"payment_id":%q,"amount":%d}`, len(g.records), id, amount) }
		})
	}},
	{"a header that is new in each repeat", "rule=json:payment_id sure=false doubt=may_be_duplicates other=header:id", func(g *generator) {
		g.messages(300, func(int) func() {
			id, amount := g.uuid(), g.IntN(500)
			return func() { withHeaders(g.json(`{"payment_id":%q,"amount":%d}`, id, amount), "id", g.uuid()) }
		})
	}},
	{"equal values under ids of their own", "rule=json:order_id sure=false doubt=may_be_duplicates other=header:id", func(g *generator) {
		g.repeats = 42 // the sample can't tell them from attempts with a new id
		g.equal(300, func(i int) *kgo.Record {
			return withHeaders(g.json(`{"order_id":"A-%d","amount":%[1]d}`, i-number(i%7 == 6)), "id", g.uuid())
		})
	}},
	{"an outbox's relay makes an event id at each attempt", "rule=json:aggregateId sure=false other=json:eventId other=header:id", func(g *generator) {
		g.messages(300, func(int) func() {
			id, amount := g.uuid(), g.IntN(500)
			return func() {
				event := g.uuid()
				withHeaders(g.json(`{"eventId":%q,"aggregateId":%q,"amount":%d,"ts":%d}`, event, id, amount, g.now()), "id", event)
			}
		})
	}},
	{"four relays send each CloudEvent", "rule=json:payment_id sure=false other=cloudevents", func(g *generator) {
		g.repeats = 300
		for i := range 400 {
			withHeaders(g.json(`{"payment_id":"P-%d"}`, i/4), "ce_id", g.uuid(), "ce_source", "/shop")
		}
	}},
	{"the events of an order get an id at each attempt", "rule=json:order_id+json:type other=json:event_id warning=json:order_id", func(g *generator) {
		g.messages(300, func(i int) func() {
			return func() { g.json(`{"event_id":%q,"order_id":"A-%d","type":%q}`, g.uuid(), i/3, stages[i%3]) }
		})
	}},
	{"an event has the key of its request", "rule=json:id sure=false other=json:request.idempotency_key", func(g *generator) {
		g.equal(300, func(int) *kgo.Record { return g.json(`{"id":%q,"request":{"idempotency_key":%q}}`, g.uuid(), g.uuid()) })
	}},
	{"each request has caused one event so far", "rule=header:Idempotency-Key sure=false doubt=request", func(g *generator) {
		g.equal(300, func(int) *kgo.Record { return g.raw([]byte(`{"type":"created"}`), "Idempotency-Key", g.uuid()) })
	}},
	{"the repeats fit an event's id as well as a request's", "sure=false doubt=request other=json:event_id", func(g *generator) {
		g.equal(300, func(int) *kgo.Record { return g.json(`{"idempotency_key":%q,"event_id":%q}`, g.uuid(), g.uuid()) })
	}},
	{"each request causes two equal events", "rule=json:idempotency_key sure=false doubt=request", func(g *generator) {
		for range 150 {
			g.repeat(g.json(`{"idempotency_key":%q,"tickets":1}`, g.uuid()))
		}
	}},
	{"a count of attempts", "none=no_candidate warning=json:event_id differ=json:retry_count", func(g *generator) {
		g.messages(300, func(int) func() {
			id, attempt := g.uuid(), 0
			return func() { attempt++; g.json(`{"event_id":%q,"retry_count":%d}`, id, attempt) }
		})
	}},
	{"only a time, a counter, a float and a text are unique",
		"none=no_candidate json:when=time json:n=counter json:total=counter json:price=chance json:comment=chance json:amount=chance json:email=thing json:md5=digest", func(g *generator) {
			g.equal(300, func(i int) *kgo.Record {
				return g.json(`{"when":%d,"n":%d,"total":%d,"price":%f,"comment":"SECRET number %d","amount":%d,"email":"u%[2]d@example.org","md5":%[7]q}`,
					g.now(), i, 3*i, g.Float64()*1000, g.Uint32(), g.IntN(1e8), g.uuid())
			})
		}},
	{"an id that is a time", "none=no_candidate json:id=time", func(g *generator) {
		g.equal(300, func(int) *kgo.Record { return g.json(`{"id":%d}`, g.now()) })
	}},
	{"an id that counts", "rule=json:event_id doubt=not_random", func(g *generator) {
		g.equal(300, func(i int) *kgo.Record { return g.json(`{"event_id":%d}`, i) })
	}},
	{"nobody has come twice yet", "none=no_candidate json:user.id=thing json:warehouse_id=chance", func(g *generator) {
		g.equal(200, func(int) *kgo.Record { return g.json(`{"user":{"id":%q},"warehouse_id":%d}`, g.uuid(), g.IntN(1e7)) })
	}},
	{"codes that are unique by chance", "none=no_candidate json:coupon_id=chance", func(g *generator) {
		g.equal(100, func(int) *kgo.Record { return g.json(`{"coupon_id":"C-%d"}`, g.IntN(1e6)) })
	}},
	{"the record key is a customer's id", "none=no_candidate record-key=thing", func(g *generator) {
		g.equal(200, func(i int) *kgo.Record {
			r := g.json(`{"customer_id":%d}`, i)
			r.Key = fmt.Append(nil, i)
			return r
		})
	}},
	{"the values name a user", "rule=json:id sure=false doubt=meaning", func(g *generator) {
		g.equal(200, func(int) *kgo.Record { return g.json(`{"id":"user_%s"}`, g.uuid()) })
	}},
	{"Debezium has seen only inserts so far", "none=no_candidate record-key=thing json:source.txId=thing json:after.id=thing json:source.lsn=counter", func(g *generator) {
		g.equal(200, func(i int) *kgo.Record {
			r := g.json(`{"before":null,"after":{"id":%d},"source":{"connector":"postgresql","txId":%d,"lsn":%d},"op":"c","ts_ms":%d}`, i, 700+i, 9000+40*i, g.now())
			r.Key = fmt.Appendf(nil, `{"id":%d}`, i)
			return r
		})
	}},
	{"a mail may be opened twice", "rule=json:message_id doubt=repeats_differ", func(g *generator) {
		g.messages(300, func(int) func() {
			id := g.uuid()
			return func() { g.json(`{"message_id":%q,"status":"opened","ts":%d}`, id, g.now()) }
		})
	}},
	{"mails are opened again an hour later", "rule=json:message_id sure=false doubt=repeats_differ", func(g *generator) {
		g.messages(300, func(i int) func() {
			id := g.uuid()
			return func() {
				g.ms += 54 * 60_000 * int64(number(i == 9))
				g.json(`{"message_id":%q,"campaign":"c-%d","timestamp":%d}`, id, i%30, g.now()/1000)
			}
		})
	}},
	{"compacted: rows keep the id of their request", "rule=json:idempotency_key sure=false doubt=compacted", func(g *generator) {
		g.equal(300, func(i int) *kgo.Record {
			r := g.json(`{"idempotency_key":%q,"status":"captured"}`, g.uuid())
			r.Key = fmt.Append(nil, i)
			return r
		})
	}},
	{"repeats that differ only in a trace", "rule=json:event_id sure=false doubt=repeats_differ", func(g *generator) {
		g.messages(300, func(int) func() {
			id := g.uuid()
			return func() { withHeaders(g.json(`{"event_id":%q}`, id), "traceparent", g.uuid()) }
		})
	}},
	{"a framework sends a message again on purpose", "none=no_candidate warning=header:message-id differ=header:round", func(g *generator) {
		for range 300 {
			id := g.uuid()
			g.raw([]byte("SECRET"), "message-id", id)
			g.raw([]byte("SECRET"), "message-id", id, "round", "1")
		}
	}},
	{"a process and the offsets in its file", "none=no_candidate warning=json:agent.ephemeral_id", func(g *generator) {
		for range 2 {
			process := g.uuid()
			for i := range 300 {
				g.json(`{"agent":{"ephemeral_id":%q},"log":{"offset":%d},"message":"SECRET line %d"}`, process, 40*i, g.Uint32())
			}
		}
	}},
	{"the demo's payments have a time in nanoseconds", "rule=json:id doubt=repeats_differ json:sent=time", func(g *generator) {
		g.messages(300, func(i int) func() {
			return func() { g.json(`{"id": "payment:%d", "cents": 1250, "sent": %d}`, i, g.now()*1e6) }
		})
	}},
	{"baggage is not always a trace", "none=no_candidate warning=json:event_id", func(g *generator) {
		for i := range 300 {
			g.json(`{"event_id":"E-%d","baggage":%d}`, i%280, i)
		}
	}},
	{"heartbeats", "none=no_candidate json:id=unclear json:station_id=unclear", func(g *generator) {
		for i := range 300 {
			g.json(`{"id":"S-%d","station_id":"S-%[1]d","status":"ok","ts":%d}`, i%50, g.now())
		}
	}},
	{"a few look at a page again", "rule=json:page_id sure=false doubt=repeats_differ", func(g *generator) {
		g.repeats = 20 // the sample can't tell them from repeats
		for i := range 300 {
			g.json(`{"page_id":"P-%d","action":"view","ts":%d}`, i%280, g.now())
		}
	}},
	{"a pair that is unique by chance", "none=no_candidate warning=json:order_id", func(g *generator) {
		for i := range 40 {
			g.json(`{"order_id":"A-%d","region":"r%d","amount":%d}`, i%30, i%7, g.IntN(20))
		}
	}},
	{"a pair of few values", "none=no_candidate", func(g *generator) {
		for i := range 70 {
			g.json(`{"branch_id":"B-%d","color":"c%d"}`, i%7, i%11)
		}
	}},
	{"the events of an order", "rule=json:order_id+json:type sure=false warning=json:order_id", func(g *generator) {
		g.equal(300, func(i int) *kgo.Record {
			return g.json(`{"order_id":"A-%d","type":%q,"ts":%d,"country":"c%d"}`, i/3, stages[i%3], g.now(), g.IntN(9))
		})
	}},
	{"the record key and a type in a header", "rule=record-key+header:type warning=record-key", func(g *generator) {
		g.equal(300, func(i int) *kgo.Record {
			r := g.raw([]byte("SECRET"), "type", stages[i%3])
			r.Key = fmt.Append(nil, "A-", i/3)
			return r
		})
	}},
	{"each device counts for itself", "none=no_candidate warning=json:device_id", func(g *generator) {
		g.equal(300, func(i int) *kgo.Record {
			return g.json(`{"device_id":"d%d","seq":%d,"value":%f}`, i%5, i/5, g.Float64())
		})
	}},
	{"CloudEvents from two sources", "rule=cloudevents sure=true warning=header:ce_id", func(g *generator) {
		g.equal(300, func(i int) *kgo.Record {
			return g.raw([]byte(`{"ok":true}`), "ce_specversion", "1.0", "ce_id", fmt.Sprint(i/2), "ce_source", fmt.Sprint("/shop/", i%2))
		})
	}},
	{"structured CloudEvents from one source so far", "rule=cloudevents sure=true json:id=needs_source", func(g *generator) {
		g.equal(300, func(int) *kgo.Record { return g.json(`{"specversion":"1.0","id":%q,"source":"/shop"}`, g.uuid()) })
	}},
	{"an id that few records have", "none=no_candidate json:refund_id=rare", func(g *generator) {
		for i := range 400 {
			if i%10 > 0 {
				g.json(`{"amount":%d}`, g.IntN(50))
			} else {
				g.json(`{"refund_id":%q}`, g.uuid())
			}
		}
	}},
	{"an id that most records have", "rule=json:event_id doubt=missing", func(g *generator) {
		g.equal(200, func(int) *kgo.Record { return g.json(`{"event_id":%q}`, g.uuid()) })
		for range 100 {
			g.raw([]byte("SECRET, and no JSON"))
		}
	}},
	{"a header on mixed formats", "rule=header:message-id sure=true other=json:event_id", func(g *generator) {
		g.equal(300, func(i int) *kgo.Record {
			values := [][]byte{fmt.Appendf(nil, `{"event_id":%q}`, g.uuid()), []byte("<a/>"), protobuf(1, uint64(i)), {}}
			return g.raw(values[max(0, i%6-2)], "message-id", g.uuid())
		})
	}},
	{"empty", "none=empty", func(*generator) {}},
	{"tiny", "none=few json:event_id=few", func(g *generator) {
		g.equal(10, func(int) *kgo.Record { return g.json(`{"event_id":%q}`, g.uuid()) })
	}},
	{"small", "rule=json:event_id doubt=few", func(g *generator) {
		g.equal(30, func(int) *kgo.Record { return g.json(`{"event_id":%q}`, g.uuid()) })
	}},
	{"no duplicates", "rule=json:event_id doubt=no_duplicates", func(g *generator) {
		for range 300 {
			g.json(`{"event_id":%q}`, g.uuid())
		}
	}},
	{"no duplicates, and a time", "rule=json:event_id doubt=ignored_time", func(g *generator) {
		for i := range 300 {
			g.json(`{"event_id":%q,"amount":%d,"sent_at":%d}`, g.uuid(), i, g.now())
		}
	}},
	{"a map with the addresses and numbers of a few users", "warning=json:order_id differ=json:by", func(g *generator) {
		for i := range 300 {
			g.json(`{"order_id":"A-%d","by":{"SECRET@shop":%q,"SECRET-%d":%q}}`, i/2, g.uuid(), i%5, g.uuid())
		}
	}},
	{"a few messages share an id", "rule=json:event_id+content warning=json:event_id doubt=shared", func(g *generator) {
		g.equal(300, func(i int) *kgo.Record { return g.json(`{"event_id":"E-%d","amount":%d}`, i%299, i) })
	}},
	{"tombstones and new deliveries", "rule=header:id sure=true", func(g *generator) {
		g.equal(300, func(int) *kgo.Record {
			id := g.uuid()
			g.raw(nil, "id", id).Key = []byte("a")
			g.raw(nil, "id", id).Key = []byte("b")
			g.raw([]byte("v"), "id", id)
			return g.raw([]byte("v"), "id", id, "retry_topic-attempts", "2")
		})
	}},
	{"tombstones without the id", "rule=json:event_id doubt=tombstones", func(g *generator) {
		g.equal(300, func(int) *kgo.Record { return g.json(`{"event_id":%q}`, g.uuid()) })
		g.raw(nil).Key = []byte("a")
	}},
	{"compacted: the state of things", "none=no_candidate record-key=compacted json:id=compacted", func(g *generator) {
		for range 300 {
			id := g.uuid()
			g.json(`{"id":%q,"balance":%d}`, id, g.IntN(50)).Key = []byte(id)
		}
	}},
	{"compacted: each update has an id", "rule=json:id sure=false doubt=compacted warning=record-key", func(g *generator) {
		g.equal(300, func(i int) *kgo.Record {
			r := g.json(`{"id":%q}`, g.uuid())
			r.Key = fmt.Append(nil, i%50)
			return r
		})
	}},
	{"wide and deep", "rule=json:event_id doubt=repeats_differ", func(g *generator) {
		g.messages(120, func(i int) func() {
			id, wide := g.uuid(), ""
			for n := range 300 {
				wide += fmt.Sprintf(`"f%d":%d,`, n, g.IntN(30))
			}
			return func() {
				g.json(`{"event_id":%q,"ts":%d,"SECRET%d":1,%s"deep":%s1%s,"text":"%s\n"}`,
					id, g.now(), i, wide, strings.Repeat("[", 50), strings.Repeat("]", 50), strings.Repeat("x", 2000))
			}
		})
	}},
	{"too deep", "none=no_candidate", func(g *generator) {
		g.equal(100, func(int) *kgo.Record {
			return g.json(`{"event_id":%q,"deep":%s1%s}`, g.uuid(), strings.Repeat("[", 5000), strings.Repeat("]", 5000))
		})
	}},
	{"meetings that are moved", "rule=json:event_id sure=false", func(g *generator) {
		g.messages(300, func(int) func() {
			id := g.uuid()
			return func() { g.json(`{"event_id":%q,"starts_at":%d}`, id, g.now()) }
		})
	}},
	{"messages that differ only far down in JSON", "none=no_candidate warning=json:event_id", func(g *generator) {
		for i := range 300 {
			g.json(`{"event_id":"E-%d","ts":%d,"items":[1,2,%d]}`, i%280, g.now(), i)
		}
	}},
	{"Avro", "rule=avro:event_id doubt=repeats_differ avro:sent_at=time", func(g *generator) {
		g.messages(300, func(int) func() {
			id, amount := g.uuid(), g.Int64N(500)
			return func() { g.raw(avro(id, g.now(), amount, 2, 3)) }
		})
	}},
	{"messages that differ only far down in Avro", "none=no_candidate warning=avro:event_id", func(g *generator) {
		for i := range 300 {
			g.raw(avro(fmt.Sprint("E-", i%280), g.now(), 1, 2, int64(i)))
		}
	}},
	{"Protobuf", "rule=protobuf:2.1 doubt=meaning protobuf:2.2.1=time protobuf:2.2.2=time", func(g *generator) {
		g.messages(300, func(int) func() {
			id, amount := g.uuid(), g.Uint64N(500)
			return func() {
				at := append(protobuf(1, uint64(g.now()/1000)), protobuf(2, g.Uint64N(1e9))...)
				g.raw(fmt.Appendf(nil, "\x00\x00\x00\x00\x02\x00%s%s", protobuf(1, amount), protobuf(2, append(protobuf(1, []byte(id)), protobuf(2, at)...))))
			}
		})
	}},
	{"messages that differ only in a long field of Protobuf", "none=no_candidate warning=protobuf:1", func(g *generator) {
		for i := range 300 {
			g.raw(fmt.Appendf(nil, "%s%s%s%s", protobuf(1, fmt.Append(nil, "E-", i%280)), protobuf(2, uint64(g.now())),
				protobuf(3, uint64(i%20)), protobuf(4, fmt.Appendf(nil, "%2000d", i))))
		}
	}},
}

func protobuf(number protowire.Number, value any) []byte {
	if n, ok := value.(uint64); ok {
		return protowire.AppendVarint(protowire.AppendTag(nil, number, protowire.VarintType), n)
	}
	return protowire.AppendBytes(protowire.AppendTag(nil, number, protowire.BytesType), value.([]byte))
}

const avroSchema = `{"type":"record","name":"E","fields":[{"name":"event_id","type":["null","string"]},
	{"name":"sent_at","type":{"type":"long","logicalType":"timestamp-millis"}},{"name":"items","type":{"type":"array","items":"long"}}]}`

func avro(id string, at int64, items ...int64) []byte {
	b := append(binary.AppendVarint([]byte{0, 0, 0, 0, 1, 2}, int64(len(id))), id...)
	for _, n := range append([]int64{at, int64(len(items))}, items...) {
		b = binary.AppendVarint(b, n)
	}
	return append(b, 0)
}

func newRegistry(t *testing.T) *identity.Registry {
	fake := srfake.New()
	t.Cleanup(fake.Close)
	fake.SeedSchema("t-value", 1, 1, sr.Schema{Schema: avroSchema})
	fake.SeedSchema("p-value", 1, 2, sr.Schema{Schema: `syntax = "proto3"; message E {}`, Type: sr.TypeProtobuf})
	registry, err := identity.NewRegistry(identity.RegistryConfig{URLs: []string{fake.URL()}, Timeout: time.Minute})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(registry.Close)
	return registry
}

func TestSituations(t *testing.T) {
	t.Parallel()
	registry := newRegistry(t)
	for _, c := range situations {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			cleanup := "delete"
			if strings.HasPrefix(c.name, "compacted") {
				cleanup = "compact"
			}
			b, g := newBroker(t, cleanup), newGenerator()
			c.fill(g)
			b.produce(g.records)
			a := b.advise(Options{Registry: registry})
			b.expect(a, c.want)
			if s := a.Suggestion; s != nil && s.Duplicates != g.repeats {
				t.Errorf("the rule leaves out %d records, and %d are repeats", s.Duplicates, g.repeats)
			}
			if a.Sampled || a.Records != len(g.records) {
				t.Errorf("%d of %d records were read", a.Records, len(g.records))
			}
		})
	}
}

func TestWithoutRepeatsOnlyATimeThatIsDueIsCompared(t *testing.T) {
	t.Parallel()
	b, g := newBroker(t, "delete"), newGenerator()
	for i := range 300 {
		due := time.UnixMilli(g.now()).Add(10 * day)
		g.json(`{"event_id":%q,"amount":%d,"sent_at":%d,"due_at":%q,"ends_at":%d}`, g.uuid(), i, g.now(), due.Format(time.RFC3339), due.Unix())
	}
	b.produce(g.records)
	if s := b.advise(Options{}).Suggestion; s.Rule != "t json:event_id observe ignore=json:sent_at" {
		t.Errorf("the rule is %q", s.Rule)
	}
}

func TestRepeatsWithANewTimeGetIgnore(t *testing.T) {
	t.Parallel()
	for want, newTime := range map[string]int64{" ignore=json:ts_ms": 1, "": 0} {
		b, g := newBroker(t, "delete"), newGenerator()
		g.messages(300, func(int) func() {
			id, amount, sent := g.uuid(), g.IntN(500), g.now()
			return func() {
				sent += newTime
				withHeaders(g.json(`{"event_id":%q,"amount":%d,"to":{"bank":"x"},"ts_ms":%d}`, id, amount, sent), "traceparent", g.uuid())
			}
		})
		b.produce(g.records)
		s := b.advise(Options{}).Suggestion
		if !strings.HasSuffix(s.Rule, " json:event_id observe"+want) || !strings.Contains(s.WithDeadLetter, "enforce"+want+" dead-letter=") {
			t.Errorf("want %q in %q and %q", want, s.Rule, s.WithDeadLetter)
		}
	}
}

// One sender has also used a payment's id twice. That must not hide the duplicates, nor the conflict.
func TestARandomFieldMayBeNewAtEachAttempt(t *testing.T) {
	t.Parallel()
	b, g := newBroker(t, "delete"), newGenerator()
	g.messages(300, func(i int) func() {
		return func() { g.json(`{"eventId":%q,"paymentId":"P-%d","amount":%[2]d}`, g.uuid(), i) }
	})
	g.json(`{"eventId":%q,"paymentId":"P-1","amount":7}`, g.uuid())
	b.produce(g.records)
	sample, err := Read(t.Context(), b.open(), Options{Records: 1000, Memory: 1 << 20})
	b.must(err)
	a := Judge(sample, day)
	b.expect(a, "other=json:eventId warning=json:paymentId differ=json:amount")
	if a.Suggestion.Rule != "t json:paymentId observe compare=json:amount" || a.Others[0].Sure || !strings.Contains(a.Text(9), "30 records may be duplicates") {
		t.Error(a.Text(9))
	}
}

func TestNewDeliveriesAreCounted(t *testing.T) {
	t.Parallel()
	b, g := newBroker(t, "delete"), newGenerator()
	for i := range 140 {
		withHeaders(g.json(`{"event_id":"E-%d"}`, i%100), "retry_topic-attempts", fmt.Sprint(i/100))
	}
	b.produce(g.records)
	if !strings.Contains(b.advise(Options{}).Text(0), "other delivery headers: 40;") {
		t.Error("no note counts them")
	}
}

func TestAvroWithoutRegistry(t *testing.T) {
	t.Parallel()
	b, g := newBroker(t, "delete"), newGenerator()
	g.equal(100, func(int) *kgo.Record { return g.raw(avro(g.uuid(), g.now(), 1)) })
	b.produce(g.records)
	a := b.advise(Options{})
	if b.expect(a, "none=no_candidate"); !strings.Contains(a.Text(0), "set SCHEMA_REGISTRY_URL") {
		t.Error("nothing says what is missing")
	}
}

func TestRepeatsFarApart(t *testing.T) {
	t.Parallel()
	b, g := newBroker(t, "delete"), newGenerator()
	g.equal(200, func(int) *kgo.Record { return g.json(`{"event_id":%q}`, g.uuid()) })
	last := g.json(`{"event_id":%q}`, g.uuid())
	g.ms += 3*day.Milliseconds() - 1000
	g.repeat(last)
	b.produce(g.records)
	s := b.advise(Options{}).Suggestion
	if s.Rule != "t json:event_id enforce window=6d" || s.Duplicates != 21 || *s.Apart != (Apart{Median: 1000, Max: 3 * day.Milliseconds(), BeyondWindow: 1}) {
		t.Errorf("%+v, %+v", s, s.Apart)
	}
}

// The rule can be pasted whatever the names are, and they don't steer the terminal.
func TestOddNames(t *testing.T) {
	t.Parallel()
	for i, name := range []string{"a b", "it's", `"q"`, "a.b+json:c", "$(id)`id`!", "a;b,c #d", "\x1b[2J\r\n", "\u202eä=日本", `back\`, strings.Repeat("long", 240)} {
		for _, inHeader := range []bool{false, true} {
			t.Run(fmt.Sprint(i, inHeader), func(t *testing.T) {
				t.Parallel()
				b, g := newBroker(t, "delete"), newGenerator()
				quoted, _ := json.Marshal(name)
				g.equal(30, func(i int) *kgo.Record {
					if inHeader {
						return g.raw(fmt.Append(nil, "v", i), name+"-id", g.uuid(), name+"-customer-id", fmt.Sprint(i%3))
					}
					return g.json(`{%s:{"event_id":%q,"customer_id":%d}}`, quoted, g.uuid(), i%3)
				})
				b.produce(g.records)
				a := b.advise(Options{})
				if !inHeader && a.Suggestion == nil { // no rule can name some of these headers
					t.Error("no rule")
				}
				for line := range strings.Lines(a.Text(10)) {
					if len(line) > 400 && !strings.Contains(line, "IDEMPOTENCY_KEYS") {
						t.Errorf("a line has %d bytes", len(line))
					}
				}
			})
		}
	}
}

// What was aborted is written again on purpose, perhaps with other content. A rule does not apply to
// what was committed.
func TestTransactions(t *testing.T) {
	t.Parallel()
	b, g := newBroker(t, "delete"), newGenerator()
	client := b.connect(kgo.TransactionalID("x"))
	for _, end := range []kgo.TransactionEndTry{kgo.TryAbort, kgo.TryCommit} {
		g.records = nil
		g.equal(100, func(i int) *kgo.Record { return g.json(`{"event_id":"E-%d","committed":%t}`, i, end) })
		b.must(client.BeginTransaction())
		b.must(client.ProduceSync(t.Context(), g.records...).FirstErr())
		b.must(client.EndTransaction(t.Context(), end))
	}
	a := b.advise(Options{})
	b.expect(a, "rule=json:event_id doubt=transactions")
	if a.Records != 110 || a.Suggestion.Duplicates != 0 || !strings.Contains(a.Text(0), "not looked at: 110") {
		t.Errorf("%+v", a)
	}
}

// Of a large topic, the newest records of each partition are read.
func TestLargeTopics(t *testing.T) {
	t.Parallel()
	b, g := newBroker(t, "delete"), newGenerator()
	g.equal(6000, func(int) *kgo.Record { return g.json(`{"event_id":%q}`, g.uuid()) })
	b.produce(g.records)
	for _, o := range []Options{{Records: 600, Memory: 64 << 20}, {Records: 1 << 40, Memory: 200_000}} {
		a := b.advise(o)
		b.expect(a, "rule=json:event_id sure=true")
		if !a.Sampled || a.Records < 600 || a.Records > 750 || a.Offsets != 6600 || !strings.Contains(a.Text(0), "of 6600 offsets") {
			t.Errorf("%+v: %+v", o, a)
		}
		for _, r := range a.Ranges {
			if r.End != 2200 || r.End-r.Start != int64(a.Records/3) {
				t.Errorf("%+v: read %+v", o, r)
			}
		}
	}
}

// The memory holds even if the newest records are the smallest, and each has names of its own.
func TestRecordsLargerThanExpected(t *testing.T) {
	t.Parallel()
	b, g := newBroker(t, "delete"), newGenerator()
	for i := range 900 {
		if i < 600 {
			g.json(`{"%01000d":1}`, i)
		} else {
			g.json(`{"a":1}`)
		}
	}
	b.produce(g.records)
	const memory = 300_000
	sample, err := Read(t.Context(), b.open(), Options{Records: 1000, Memory: memory})
	b.must(err)
	if a := Judge(sample, day); sample.Memory > memory+2000 || !a.Sampled || a.offsetsRead() != int64(a.Records) {
		t.Errorf("%d bytes for %+v", sample.Memory, a)
	}
}
