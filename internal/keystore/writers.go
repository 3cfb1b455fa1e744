package keystore

import (
	"context"
	"fmt"
	"strconv"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/oncegate/oncegate/dedup/keys"
)

// nameOfSlot returns the name under which the store holds the keys.Writers of a slot, as a decimal
// number. It is longer than the name of any id.
func nameOfSlot(slot keys.Slot) string {
	return fmt.Sprintf("%sslot:%x:%d:%d:%d:%d", prefix, slot.Topic, slot.Partition, slot.ProducerID, slot.Epoch, slot.First)
}

// swap sets a name to ARGV[2] if it holds ARGV[1]. It returns what the name held. A name that is not
// set counts as ARGV[4].
const swap = `local was = redis.call('GET', KEYS[1]) or ARGV[4]
if was == ARGV[1] then redis.call('SET', KEYS[1], ARGV[2], 'PX', ARGV[3]) end
return was`

// CountWriters changes the writers of a slot in one step, and returns the result. If it fails, they
// are changed once or not at all. window is as in Batch.
func (s *backend) CountWriters(ctx context.Context, slot keys.Slot, window time.Duration, change func(keys.Writers) keys.Writers) (keys.Writers, error) {
	for expected := keys.OnlyOwner; ; {
		if err := s.down.Load(); err != nil {
			return 0, *err
		}
		next := change(expected)
		response := noRetry{redis.NewStatusCmd(ctx, "eval", swap, 1, nameOfSlot(slot), int(expected), int(next), (s.window(window) + extraPendingTTL).Milliseconds(), int(keys.OnlyOwner))}
		if err := s.send(ctx, nil, func(pipe redis.Pipeliner) { pipe.Process(ctx, response) }); err != nil {
			return 0, err
		}
		was, err := strconv.ParseInt(response.Val(), 10, 32)
		if err != nil {
			s.errors.Add(1)
			return 0, fmt.Errorf("the shared store holds %q for a slot, which another version of Oncegate may have written", response.Val())
		}
		if keys.Writers(was) == expected {
			return next, nil
		}
		expected = keys.Writers(was)
	}
}
