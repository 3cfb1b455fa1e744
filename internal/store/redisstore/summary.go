package redisstore

import (
	"context"
	"crypto/sha256"
	"fmt"

	"github.com/redis/go-redis/v9"

	"github.com/oncegate/oncegate/dedup/ids"
)

// A retry learns only where its own ids are pending. So it has to read the slot, unless it knows that it has all ids of
// the claim. For a user who may not read, each claim leaves a summary, which is a digest of the slot and its ids.
//
// A producer id has one slot in doubt in a partition. So each summary replaces the one before it. It is kept for a day, as
// long as the brokers remember the producer id.

// nameOfSummary returns the name of the newest summary of a slot's producer id and partition.
func nameOfSummary(slot ids.Slot) string {
	return fmt.Sprintf("%sclaim:%x:%d:%d", prefix, slot.Topic, slot.Partition, slot.ProducerID)
}

// summaryOf returns the summary of a claim. at is as in Batch.
func summaryOf(slot ids.Slot, at int64, written []ids.ID) string {
	text := []byte(pending(slot, at))
	for _, id := range written {
		text = appendName(text, id)
	}
	sum := sha256.Sum256(text)
	return string(sum[:16])
}

// addSummary adds the command that stores the summary of a batch's claim. It must come before the claim, which may
// reach the store only in part. A batch that has a record without an id gets none, since no retry writes all of it.
func addSummary(ctx context.Context, pipe redis.Pipeliner, b *Batch) {
	if !b.LeavesSummary {
		return
	}
	written := make([]ids.ID, 0, len(b.Records))
	for i, r := range b.Records {
		if r.ID == (ids.ID{}) {
			return
		}
		if !b.Held[i].Stored {
			written = append(written, r.ID)
		}
	}
	pipe.Do(ctx, "set", nameOfSummary(b.Slot), summaryOf(b.Slot, b.At, written), "px", milliseconds(extraPendingTTL))
}

// IsWholeClaim reports whether the store has a summary which shows that exactly these ids were claimed for c's slot, in
// this order.
func (s *backend) IsWholeClaim(ctx context.Context, c *ids.Claim, written []ids.ID) (bool, error) {
	if err := s.down.Load(); err != nil {
		return false, *err
	}
	response := redis.NewStringCmd(ctx, "get", nameOfSummary(c.Slot))
	if err := s.send(ctx, nil, func(pipe redis.Pipeliner) { pipe.Process(ctx, response) }); err != nil {
		return false, err
	}
	return response.Val() == summaryOf(c.Slot, c.At, written), nil
}
