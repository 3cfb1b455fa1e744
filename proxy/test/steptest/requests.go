package steptest

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/internal/kafka/frame"
	"github.com/oncegate/oncegate/internal/kafka/wire"
	"github.com/oncegate/oncegate/proxy/step"
	"github.com/oncegate/oncegate/test/kit/batches"
)

// Records returns records for the words of a text. A word is a value, or ID=value for one with the
// header "id".
func Records(words string) (all []kmsg.Record) {
	for word := range strings.FieldsSeq(words) {
		r := kmsg.Record{Value: []byte(word)}
		if id, value, ok := strings.Cut(word, "="); ok {
			r = kmsg.Record{Value: []byte(value), Headers: []kmsg.Header{{Key: "id", Value: []byte(id)}}}
		}
		all = append(all, r)
	}
	return all
}

// made is the timestamp of all records.
var made = time.Now().UnixMilli()

// Plain returns a batch of Records without a producer id.
func Plain(words string) []byte { return Sequenced(-1, -1, words) }

// Sequenced returns a batch of Records with a producer id and a first sequence.
func Sequenced(id int64, first int32, words string) []byte {
	h := kmsg.RecordBatch{ProducerID: id, ProducerEpoch: int16(min(id, 0)), FirstSequence: first, FirstTimestamp: made, MaxTimestamp: made}
	return batches.Of(h, Records(words)...)
}

// Frame returns a Produce request with one batch each for the partitions from 0 on.
func Frame(acks int16, all ...[]byte) []byte {
	topic := kmsg.ProduceRequestTopic{Topic: Topic}
	for i, b := range all {
		topic.Partitions = append(topic.Partitions, kmsg.ProduceRequestTopicPartition{Partition: int32(i), Records: b})
	}
	req := &kmsg.ProduceRequest{Version: Version, Acks: acks, Topics: []kmsg.ProduceRequestTopic{topic}}
	request := wire.AppendRequest(make([]byte, frame.LengthPrefix), 1, "app", req)
	frame.SetLength(request)
	return request
}

// Read builds a request with these batches, and prepares it as the pipeline does before the steps.
func (c *Conn) Read(all ...[]byte) *step.Request {
	c.world.t.Helper()
	request := Frame(-1, all...)
	if err := c.View.Read(request); err != nil {
		c.world.t.Fatal(err)
	}
	if _, err := c.Ask.ConfirmTopics(func() {}); err != nil {
		c.world.t.Fatal(err)
	}
	p := &step.Request{Version: Version, Frame: request, Sent: request}
	p.AddBatches(&c.View)
	return p
}

// Answer takes the oldest request from the queue, and returns the broker's response for its first batch.
func (c *Conn) Answer(code int16, offset int64) (*step.Request, *wire.ProduceResponsePartition) {
	p := c.Queue[0]
	c.Queue = c.Queue[1:]
	c.Asked.Forget()
	return p, &wire.ProduceResponsePartition{Topic: []byte(Topic), ErrorCode: code, BaseOffset: offset, LogAppendTime: -1}
}

// Outcome describes what becomes of the first batch of p. That is "answer CODE at OFFSET" if Oncegate
// has a response of its own. Otherwise it is "send VALUES as PRODUCER/SEQUENCE".
func Outcome(t *testing.T, p *step.Request) string {
	t.Helper()
	if b := &p.Batches[0]; b.HasLocalResponse {
		return fmt.Sprintf("answer %d at %d", b.Response.ErrorCode, b.Response.BaseOffset)
	}
	var v step.View
	var b kmsg.RecordBatch
	if err := errors.Join(v.Read(p.Sent), b.ReadFrom(v.RecordsOf(0))); err != nil {
		t.Fatal(err)
	}
	var values []string
	for rest := b.Records; len(rest) > 0; {
		var r kmsg.Record
		if err := r.ReadFrom(rest); err != nil {
			t.Fatal(err)
		}
		values, rest = append(values, string(r.Value)), rest[len(r.AppendTo(nil)):]
	}
	return fmt.Sprintf("send %s as %d/%d", strings.Join(values, " "), b.ProducerID, b.FirstSequence)
}

// Expect fails the test unless got and want print the same.
func Expect(t *testing.T, what string, got, want any) {
	t.Helper()
	if fmt.Sprint(got) != fmt.Sprint(want) {
		t.Errorf("%s: got %v, want %v", what, got, want)
	}
}
