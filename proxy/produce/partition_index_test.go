package produce

import (
	"reflect"
	"testing"

	"github.com/oncegate/oncegate/proxy/step"
)

func TestPartitionIndex(t *testing.T) {
	t.Parallel()
	request := func(numbers ...int32) (all []step.Batch) {
		for _, n := range numbers {
			all = append(all, step.Batch{Partition: n})
		}
		return all
	}
	var p partitionIndex
	find := func(batches []step.Batch, numbers ...int32) (at []int) {
		for _, n := range numbers {
			at = append(at, p.find(batches, n))
		}
		return at
	}
	for _, c := range []struct {
		of    []step.Batch
		noted bool
		sent  []int32
		at    []int
	}{
		{of: request(), sent: []int32{0, -1}, at: []int{-1, -1}},
		{of: request(7, 2, 9), noted: true, sent: []int32{9, 7, 2, 0, 8, 10, -1}, at: []int{2, 0, 1, -1, -1, -1, -1}},
		// Entries of earlier requests are not found.
		{of: request(9), noted: true, sent: []int32{7, 2, 9}, at: []int{-1, -1, 0}},
		{of: request(1, maxIndexed-1), noted: true, sent: []int32{maxIndexed - 1, maxIndexed}, at: []int{1, -1}},
		{of: request(1, maxIndexed)},
		{of: request(-1)},
	} {
		expect(t, "noted", p.note(c.of), c.noted)
		expect(t, "found", find(c.of, c.sent...), c.at)
	}
}

func expect[T any](t *testing.T, what string, got, want T) {
	t.Helper()
	if !reflect.DeepEqual(got, want) {
		t.Errorf("%s: got %v, want %v", what, got, want)
	}
}
