package intake

import (
	"context"
	"sync/atomic"
	"testing"

	"github.com/oncegate/oncegate/internal/kafka/frame"
	"github.com/oncegate/oncegate/proxy/conn/budget"
	"github.com/oncegate/oncegate/test/kit/wait"
)

// impatient returns a reader whose Take fails instead of waiting.
func impatient(b *budget.Budget) *Reader {
	ended, cancel := context.WithCancel(context.Background())
	cancel()
	return &Reader{Ctx: ended, Frames: new(frame.Reader), Budget: b, Flush: func() {}, Waits: new(atomic.Uint64)}
}

func TestModestClientDoesNotWait(t *testing.T) {
	t.Parallel()
	b := budget.New(16 * modestBytes)
	greedy, modest, third := impatient(b), impatient(b), impatient(b)
	if greedy.Take(b.Size(), false) != nil || greedy.Take(1, false) == nil {
		t.Fatal("the greedy client must get the budget, and no more")
	}
	if modest.Take(modestBytes, false) != nil || modest.Take(1, false) == nil {
		t.Fatal("the modest client must get extra memory, up to its limit")
	}
	if third.Take(1, false) == nil {
		t.Error("the extra memory has no end")
	}
	modest.Release(modestBytes)
	greedy.Release(b.Size())
	if b.Used() != 0 || !b.TryExtra(modestBytes) {
		t.Error("not all memory is back")
	}
}

// Under a memory limit, the budget may be smaller than the largest request.
func TestRequestLargerThanTheBudget(t *testing.T) {
	t.Parallel()
	b := budget.New(1 << 20)
	one, other := impatient(b), impatient(b)
	ctx, cancel := context.WithTimeout(t.Context(), wait.Limit)
	defer cancel()
	one.Ctx = ctx
	if one.Take(2<<20, false) != nil || other.Take(2<<20, false) == nil {
		t.Error("one such request must get its memory at a time")
	}
}
