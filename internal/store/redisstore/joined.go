package redisstore

import (
	"context"
	"strconv"

	"github.com/redis/go-redis/v9"

	"github.com/oncegate/oncegate/dedup/ids"
)

// Joined reports for each slot whether a batch other than its owner may have filled it; see backend.Joined.
//
//go:noinline
func (s *Store) Joined(ctx context.Context, slots []ids.Slot) []bool {
	return s.hidden.(*backend).Joined(ctx, slots)
}

// Joined reports for each slot whether the store counts any writer besides its owner. If the store does not
// answer, it reports true for all slots.
func (s *backend) Joined(ctx context.Context, slots []ids.Slot) []bool {
	responses := make([]*redis.StringCmd, len(slots))
	answered := false
	if s.down.Load() == nil {
		var checkEpoch func()
		err := s.send(ctx, nil, func(pipe redis.Pipeliner) {
			for i, slot := range slots {
				responses[i] = redis.NewStringCmd(ctx, "get", nameOfSlot(slot))
				pipe.Process(ctx, responses[i])
			}
			checkEpoch = s.watchEpoch(ctx, pipe)
		})
		answered = err == nil
		if answered {
			checkEpoch()
		}
	}
	joined := make([]bool, len(slots))
	for i, response := range responses {
		joined[i] = !answered || (response.Err() != redis.Nil && response.Val() != strconv.Itoa(int(ids.OnlyOwner)))
	}
	return joined
}
