package proxy

import (
	"bytes"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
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
		want = append(want, answerOf{p, codeNone, int64(p) + 1})
	}
	expect(t, "answers", got, want)
	expect(t, "retry", r.dial(t).produce(next), want)
	expect(t, "duplicates", r.Stats().Duplicates.Load(), testPartitions)
}

func TestPartitionIndex(t *testing.T) {
	t.Parallel()
	request := func(numbers ...int32) (all []batch) {
		for _, n := range numbers {
			all = append(all, batch{partition: n})
		}
		return all
	}
	var p partitionIndex
	find := func(batches []batch, numbers ...int32) (at []int) {
		for _, n := range numbers {
			at = append(at, p.find(batches, n))
		}
		return at
	}
	for _, c := range []struct {
		of    []batch
		noted bool
		asked []int32
		at    []int
	}{
		{of: request(), asked: []int32{0, -1}, at: []int{-1, -1}},
		{of: request(7, 2, 9), noted: true, asked: []int32{9, 7, 2, 0, 8, 10, -1}, at: []int{2, 0, 1, -1, -1, -1, -1}},
		// Entries of earlier requests are not found.
		{of: request(9), noted: true, asked: []int32{7, 2, 9}, at: []int{-1, -1, 0}},
		{of: request(1, mostIndexed-1), noted: true, asked: []int32{mostIndexed - 1, mostIndexed}, at: []int{1, -1}},
		{of: request(1, mostIndexed)},
		{of: request(-1)},
	} {
		expect(t, "noted", p.note(c.of), c.noted)
		expect(t, "found", find(c.of, c.asked...), c.at)
	}
}
