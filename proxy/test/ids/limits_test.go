package ids_test

import (
	"bytes"
	"fmt"
	"strings"
	"testing"

	"github.com/klauspost/compress/gzip"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/internal/kafka/wire"
	. "github.com/oncegate/oncegate/proxy/test/proxytest"
	"github.com/oncegate/oncegate/test/kit/batches"
)

// packed returns a compressed batch.
func packed(header kmsg.RecordBatch, all ...kmsg.Record) []byte {
	var body bytes.Buffer
	w := gzip.NewWriter(&body)
	w.Write(batches.Records(all...))
	w.Close()
	header.Attributes, header.FirstTimestamp, header.MaxTimestamp = int16(kgo.CodecGzip), Recent, Recent
	return batches.Encode(header, len(all), body.Bytes())
}

// requestWith returns a request with a batch for partition 0.
func requestWith(acks int16, batch []byte) *kmsg.ProduceRequest {
	req := ProduceRequest(9, acks, Plain(0, "x", Recent))
	req.Topics[0].Partitions[0].Records = batch
	return req
}

// A batch must not get around a rule's refusals by being too large to be read.
func TestUnreadableBatchIsRejected(t *testing.T) {
	t.Parallel()
	r := NewRig(t, rejecting, NotFilling)
	c := r.Dial(t)
	huge := []kmsg.Record{{Value: []byte("no id")}, {Value: make([]byte, 33<<20)}}
	tooLarge := packed(batches.Plain(), huge...)
	Expect(t, "too large", c.Produce(requestWith(1, tooLarge))[0].Code, wire.MessageTooLarge)
	Expect(t, "idempotent", c.Produce(requestWith(-1, packed(kmsg.RecordBatch{ProducerID: c.ProducerID()}, huge...)))[0].Code, wire.MessageTooLarge)
	Expect(t, "damaged", c.Produce(requestWith(1, batches.Encode(batches.Plain(), 2, batches.Records(huge[0]))))[0].Code, wire.InvalidRecord)
	got := c.Burst(Valued{Words: "a=1"}.Request(9, 1), Valued{Words: "b=1"}.Request(9, 1), requestWith(1, tooLarge), Valued{Words: "c=1"}.Request(9, 1))
	Expect(t, "among others", []int16{got[0][0].Code, got[1][0].Code, got[2][0].Code, got[3][0].Code}, []int16{0, 0, wire.MessageTooLarge, 0})
	c.Send(requestWith(0, tooLarge))
	c.MustBeClosed()
	Expect(t, "log end", r.Direct(t).End(0), 3)
}

// The ids of a batch that is too large to be read can't be checked, so it would store repeats.
func TestTooLargeBatchDoesNotPassARule(t *testing.T) {
	t.Parallel()
	r := NewRig(t, ByHeader, NotFilling)
	c, direct := r.Dial(t), r.Direct(t)
	repeat := kmsg.Record{Value: []byte("a"), Headers: []kmsg.Header{{Key: "id", Value: []byte("1")}}}
	Expect(t, "first", c.Produce(requestWith(1, packed(batches.Plain(), repeat)))[0].Code, 0)
	huge := []kmsg.Record{repeat, {Value: make([]byte, 33<<20)}}
	tooLarge := packed(batches.Plain(), huge...)
	Expect(t, "idempotent", c.Produce(requestWith(-1, packed(kmsg.RecordBatch{ProducerID: c.ProducerID()}, huge...)))[0].Code, wire.MessageTooLarge)
	Expect(t, "the repeat alone", c.Produce(requestWith(1, packed(batches.Plain(), repeat))), []Answer{{0, 0, 0}})
	Expect(t, "log end", direct.End(0), 1)
	Expect(t, "without idempotence, its retry would come behind newer values", c.Produce(requestWith(1, tooLarge))[0].Code, 0)
	Expect(t, "so it is stored", direct.End(0), 3)
	Expect(t, "the control: Kafka takes it", direct.Produce(requestWith(1, tooLarge))[0].Code, 0)
}

// A repeat that can't become a dead letter gets a final error. Other batches don't suffer.
func TestInvalidDeadLetter(t *testing.T) {
	t.Parallel()
	id := kmsg.Header{Key: "id", Value: []byte("1")}
	// The last header has a null name and a null value, which Kafka refuses.
	body := batches.Records(kmsg.Record{Value: []byte("!"), Headers: []kmsg.Header{id, {}}})
	body[len(body)-2] = 1
	invalid := batches.Encode(batches.Plain(), 1, body)
	manyHeaders := packed(batches.Plain(), kmsg.Record{Value: []byte("!"), Headers: append(make([]kmsg.Header, 5000), id)})
	withEachStore(t, func(t *testing.T, r lettersRig, _ *Rig) {
		c := r.Dial(t)
		repeat := func(value string) *kmsg.ProduceRequest { return ProduceRequest(9, 1, messages(0, value, "1")) }
		var codes []int16
		for _, got := range c.Burst(repeat("a"), repeat("b"), repeat("c"), requestWith(1, invalid), repeat("d"), requestWith(1, manyHeaders), repeat("e")) {
			codes = append(codes, got[0].Code)
		}
		Expect(t, "codes", codes, []int16{0, 0, 0, wire.InvalidRecord, 0, wire.MessageTooLarge, 0})
		Expect(t, "topic", r.values(Topic), "a")
		// A message whose claim was withdrawn may have a letter although it is stored.
		Expect(t, "dead letters", strings.TrimPrefix(r.values(deadTopic), "a"), "bcde")
	})
}

// The letters of a large batch are written in several parts, and keep their order.
func TestManyDeadLetters(t *testing.T) {
	t.Parallel()
	all := make([]kmsg.Record, 10_000)
	for i := range all {
		all[i] = kmsg.Record{Value: fmt.Append(nil, i), Headers: []kmsg.Header{{Key: "id", Value: []byte("1")}}}
	}
	withEachStore(t, func(t *testing.T, r lettersRig, _ *Rig) {
		Expect(t, "code", r.Dial(t).Produce(requestWith(1, packed(batches.Plain(), all...)))[0].Code, 0)
		letters := r.entries(deadTopic)
		Expect(t, "letters", len(letters), len(all)-1)
		for i, l := range letters {
			if !bytes.Equal(l.Value, all[i+1].Value) {
				t.Fatalf("letter %d is %s", i, l.Value)
			}
		}
	})
}

// Kafka has no topic with such a name. The broker says so, and Oncegate keeps nothing of it.
func TestTooLongTopicName(t *testing.T) {
	t.Parallel()
	r := NewRuledRig(t, NotFilling)
	req := ProduceRequest(9, 1, Plain(0, "a", Recent))
	req.Topics[0].Topic = Topic + strings.Repeat("s", wire.MaxTopicName)
	Expect(t, "answer", r.Dial(t).Produce(req), r.Direct(t).Produce(req))
}
