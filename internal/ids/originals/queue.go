package originals

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/oncegate/oncegate/internal/ids/originals/plan"
)

// queue has the places for Fetch requests at one leader.
type queue struct {
	places
	answeredAt atomic.Int64 // when a Fetch has last succeeded, in Unix milliseconds
}

// await takes a place. The deadline moves by the time that is excused; see plan.Excused.
func (q *queue) await(ctx context.Context, deadline time.Time) (excused time.Duration, err error) {
	queuedAt := time.Now().UnixMilli()
	excusedSoFar := func() time.Duration {
		return time.Duration(plan.Excused(queuedAt, q.answeredAt.Load())) * time.Millisecond
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	// Another goroutine watches the time. If this one woke up for that, it would go to the end of the queue.
	go func() {
		defer cancel()
		for left := time.Until(deadline); left > 0; left = time.Until(deadline) + excusedSoFar() {
			select {
			case <-time.After(left):
			case <-ctx.Done():
				return
			}
		}
	}()
	err = q.enter(ctx)
	return excusedSoFar(), err
}
