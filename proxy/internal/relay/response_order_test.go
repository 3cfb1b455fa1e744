package proxy

import (
	"bytes"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/internal/wire"
)

// Each partition keeps its own offset, in whatever order the broker names the partitions. That
// goes for the original and its retry.
func TestAnswerInAnyOrder(t *testing.T) {
	t.Parallel()
	r, l := newLyingRig(t, func(_, answer []byte) ([]byte, bool) {
		res := kmsg.NewPtrProduceResponse()
		res.Version = 9
		if err := res.ReadFrom(answer[9:]); err != nil {
			panic(err)
		}
		slices.Reverse(res.Topics[0].Partitions)
		return res.AppendTo(bytes.Clone(answer[:9])), false
	})
	c := r.dial(t)
	pid := c.producerID()
	batches := func(first, count int32) (all []testBatch) {
		for p := range int32(testPartitions) {
			// Each partition gets another number of records.
			all = append(all, testBatch{partition: p, pid: pid, first: first * (p + 1), count: count * (p + 1)})
		}
		return all
	}
	c.produce(produceRequest(9, -1, batches(0, 1)...))
	l.on()
	next := produceRequest(9, -1, batches(1, 1)...)
	got := c.produce(next)
	slices.Reverse(got)
	var want []answerOf
	for p := range int32(testPartitions) {
		want = append(want, answerOf{p, wire.None, int64(p) + 1})
	}
	expect(t, "answers", got, want)
	expect(t, "retry", r.dial(t).produce(next), want)
	expect(t, "duplicates", r.Stats().Duplicates.Load(), testPartitions)
}
