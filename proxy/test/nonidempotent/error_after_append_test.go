package proxy

import (
	"bytes"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/internal/frame"
	"github.com/oncegate/oncegate/internal/wire"
)

// movedAway is the answer of an older broker if a partition moves away while it waits for its followers:
// UNKNOWN_TOPIC_OR_PARTITION, with the offset at which it has stored the batch.
func movedAway(offset int64) lie {
	return func(_, answer []byte) ([]byte, bool) {
		resp := refusal(produceRequest(9, 1, testBatch{}), wire.UnknownTopicOrPartition).(*kmsg.ProduceResponse)
		resp.Topics[0].Partitions[0].BaseOffset = offset
		out := resp.AppendTo(bytes.Clone(answer[:9]))
		frame.SetLength(out)
		return out, false
	}
}

// The batch is stored. So no other batch may get its slot, and its retry must not be stored again.
func TestUnknownTopicAfterTheAppend(t *testing.T) {
	t.Parallel()
	r, l := newLyingRig(t, movedAway(1))
	c := r.dial(t)
	expect(t, "first", c.produce(produceRequest(9, 1, plain(0, "a", 1))), []answerOf{{}})
	l.once()
	expect(t, "error", c.produce(produceRequest(9, 1, plain(0, "bc", 2)))[0].code, wire.UnknownTopicOrPartition)
	expect(t, "another batch", c.produce(produceRequest(9, 1, plain(0, "de", 2))), []answerOf{{0, 0, 3}})
	expect(t, "the retry", c.produce(produceRequest(9, 1, plain(0, "bc", 2))), []answerOf{{0, 0, 1}})
	expect(t, "log end", c.end(0), 5)
}

// Where Kafka has no idempotence, the log is searched for the batch before it is written again.
func TestUnknownTopicAfterTheAppendWithoutIdempotence(t *testing.T) {
	t.Parallel()
	r, l := newLyingRig(t, movedAway(1), withoutIdempotence)
	c := r.dial(t)
	pid, now := c.producerID(), time.Now().UnixMilli()
	batch := func(first int32, value string) *kmsg.ProduceRequest {
		return produceRequest(9, -1, testBatch{pid: pid, first: first, values: value, timestamp: now})
	}
	expect(t, "first", c.produce(batch(0, "a")), []answerOf{{}})
	l.once()
	expect(t, "error", c.produce(batch(1, "b"))[0].code, wire.UnknownTopicOrPartition)
	c.produce(batch(1, "b")) // it may be held back once, since the topic may be a new one
	expect(t, "the retry", c.produce(batch(1, "b")), []answerOf{{0, 0, 1}})
	expect(t, "log end", c.end(0), 2)
}
