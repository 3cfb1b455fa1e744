package redisstore

import (
	"context"
	"fmt"
	"strconv"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/oncegate/oncegate/dedup/ids"
)

// nameOfSlot returns the name under which the store holds the ids.Writers of a slot, as a decimal
// number. It is longer than the name of any id.
// The entry lives as long as a pending id: a day longer than the window.
func nameOfSlot(slot ids.Slot) string {
	return fmt.Sprintf("%sslot:%x:%d:%d:%d:%d", prefix, slot.Topic, slot.Partition, slot.ProducerID, slot.Epoch, slot.First)
}

// WriterCount is a change of the writers of a slot.
type WriterCount struct {
	Slot   ids.Slot
	Window time.Duration // as in Batch
	Change func(ids.Writers) ids.Writers
	Result ids.Writers // set once the change is made

	expected ids.Writers
}

// CountWriters makes each change in one step. They share their round trips. If it fails, each is made once or not at
// all.
func (s *backend) CountWriters(ctx context.Context, counts []*WriterCount) error {
	if err := s.down.Load(); err != nil && len(counts) > 0 {
		return *err
	}
	return s.swapWriters(ctx, counts)
}

// swapWriters is CountWriters, also while the store counts as down.
func (s *backend) swapWriters(ctx context.Context, counts []*WriterCount) error {
	for _, c := range counts {
		c.expected = ids.OnlyOwner
	}
	for len(counts) > 0 {
		responses := make([]noRetry, len(counts))
		err := s.send(ctx, nil, func(pipe redis.Pipeliner) {
			for n, c := range counts {
				ttl := s.window(c.Window) + extraPendingTTL
				responses[n] = noRetry{redis.NewStatusCmd(ctx, "eval", swap, 1, nameOfSlot(c.Slot), int(c.expected), int(c.Change(c.expected)), ttl.Milliseconds(), int(ids.OnlyOwner))}
				pipe.Process(ctx, responses[n])
			}
		})
		if err != nil {
			return err
		}
		var unchanged []*WriterCount
		for n, c := range counts {
			was, err := strconv.ParseInt(responses[n].Val(), 10, 32)
			switch {
			case err != nil:
				s.errors.Add(1)
				return fmt.Errorf("the shared store holds %q for a slot, which another version of Oncegate may have written", responses[n].Val())
			case ids.Writers(was) == c.expected:
				c.Result = c.Change(c.expected)
			default:
				c.expected = ids.Writers(was)
				unchanged = append(unchanged, c)
			}
		}
		counts = unchanged
	}
	return nil
}
