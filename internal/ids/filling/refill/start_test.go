package refill

import (
	"math/rand/v2"
	"testing"
)

// search looks into a log with one message in each batch, and sees several batches at a time.
func search(end, atATime int64, isInWindow func(offset int64) bool) (start int64, looks int) {
	s := NewStartSearch(0, end)
	for from, ok := s.Next(); ok; from, ok = s.Next() {
		var seen []Seen
		for offset := from; offset < min(from+atATime, end); offset++ {
			seen = append(seen, Seen{offset, isInWindow(offset)})
		}
		s.Saw(seen)
		looks++
	}
	return s.Start, looks
}

func TestTheFirstDatedBatchIsFoundAmongUndatedOnes(t *testing.T) {
	for seed := range uint64(500) {
		r := rand.New(rand.NewPCG(seed, 0))
		first, dated := r.Int64N(1e9), 1+r.Int64N(1<<r.IntN(30))
		undated, each := r.Int64N(min(dated, maxUndated)), 1+r.Int64N(10)
		start, looks := search(first+dated+undated, 32, func(offset int64) bool {
			return offset >= first && offset < first+dated && (offset-first)%each == 0
		})
		if start != first || looks > 100 {
			t.Errorf("seed %d: %d looks find %d, want %d", seed, looks, start, first)
		}
	}
}

// A look shows only one batch if that is large.
func TestLargeDatedBatchesAreFoundBeforeAsManyUndatedOnes(t *testing.T) {
	const first = 300
	for dated := int64(1); dated < 100; dated++ {
		for undated := range dated {
			isDated := func(offset int64) bool { return offset >= first && offset < first+dated }
			if start, _ := search(first+dated+undated, 1, isDated); start != first {
				t.Fatalf("%d dated batches before %d undated ones: the search finds %d", dated, undated, start)
			}
		}
	}
}

func TestALogWithoutDatesCostsFewLooks(t *testing.T) {
	if start, looks := search(1e9, 32, func(int64) bool { return false }); start != 1e9 || looks > 15 {
		t.Errorf("%d looks find %d", looks, start)
	}
}
