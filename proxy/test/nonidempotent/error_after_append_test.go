package nonidempotent_test

import (
	"bytes"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/internal/kafka/frame"
	"github.com/oncegate/oncegate/internal/kafka/wire"
	. "github.com/oncegate/oncegate/proxy/test/proxytest"
)

// movedAway is the answer of an older broker if a partition moves away while it waits for its followers:
// UNKNOWN_TOPIC_OR_PARTITION, with the offset at which it has stored the batch.
func movedAway(offset int64) Lie {
	return func(_, answer []byte) ([]byte, bool) {
		resp := Refusal(ProduceRequest(9, 1, Batch{}), wire.UnknownTopicOrPartition).(*kmsg.ProduceResponse)
		resp.Topics[0].Partitions[0].BaseOffset = offset
		out := resp.AppendTo(bytes.Clone(answer[:9]))
		frame.SetLength(out)
		return out, false
	}
}

// The batch is stored. The topic is still the same, so the batch is sent again, and the client gets its offset.
func TestUnknownTopicAfterTheAppend(t *testing.T) {
	t.Parallel()
	r, l := NewLyingRig(t, movedAway(1))
	c := r.Dial(t)
	Expect(t, "first", c.Produce(ProduceRequest(9, 1, Plain(0, "a", 1))), []Answer{{}})
	l.Once()
	Expect(t, "answer", c.Produce(ProduceRequest(9, 1, Plain(0, "bc", 2))), []Answer{{0, 0, 1}})
	Expect(t, "another batch", c.Produce(ProduceRequest(9, 1, Plain(0, "de", 2))), []Answer{{0, 0, 3}})
	Expect(t, "log end", c.End(0), 5)
}

// Where Kafka has no idempotence, the log is searched for the batch before it is written again.
func TestUnknownTopicAfterTheAppendWithoutIdempotence(t *testing.T) {
	t.Parallel()
	r, l := NewLyingRig(t, movedAway(1), WithoutIdempotence)
	c := r.Dial(t)
	pid, now := c.ProducerID(), time.Now().UnixMilli()
	batch := func(first int32, value string) *kmsg.ProduceRequest {
		return ProduceRequest(9, -1, Batch{PID: pid, First: first, Values: value, Timestamp: now})
	}
	Expect(t, "first", c.Produce(batch(0, "a")), []Answer{{}})
	l.Once()
	Expect(t, "error", c.Produce(batch(1, "b"))[0].Code, wire.UnknownTopicOrPartition)
	c.Produce(batch(1, "b")) // it may be held back once, since the topic may be a new one
	Expect(t, "the retry", c.Produce(batch(1, "b")), []Answer{{0, 0, 1}})
	Expect(t, "log end", c.End(0), 2)
}
