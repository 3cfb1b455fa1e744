package relay_test

import (
	"bytes"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/internal/kafka/wire"
	. "github.com/oncegate/oncegate/proxy/test/proxytest"
)

// Each partition keeps its own offset, in whatever order the broker names the partitions. That
// goes for the original and its retry.
func TestAnswerInAnyOrder(t *testing.T) {
	t.Parallel()
	r, l := NewLyingRig(t, func(_, response []byte) ([]byte, bool) {
		res := kmsg.NewPtrProduceResponse()
		res.Version = 9
		if err := res.ReadFrom(response[9:]); err != nil {
			panic(err)
		}
		slices.Reverse(res.Topics[0].Partitions)
		return res.AppendTo(bytes.Clone(response[:9])), false
	})
	c := r.Dial(t)
	pid := c.ProducerID()
	batches := func(first, count int32) (all []Batch) {
		for p := range int32(Partitions) {
			// Each partition gets another number of records.
			all = append(all, Batch{Partition: p, PID: pid, First: first * (p + 1), Count: count * (p + 1)})
		}
		return all
	}
	c.Produce(ProduceRequest(9, -1, batches(0, 1)...))
	l.On()
	next := ProduceRequest(9, -1, batches(1, 1)...)
	got := c.Produce(next)
	slices.Reverse(got)
	var want []Answer
	for p := range int32(Partitions) {
		want = append(want, Answer{p, wire.None, int64(p) + 1})
	}
	Expect(t, "answers", got, want)
	Expect(t, "retry", r.Dial(t).Produce(next), want)
	Expect(t, "duplicates", r.Stats().Duplicates.Load(), Partitions)
}
