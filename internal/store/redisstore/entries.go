package redisstore

import (
	"cmp"
	"context"
	"slices"

	"github.com/redis/go-redis/v9"

	"github.com/oncegate/oncegate/dedup/ids"
	"github.com/oncegate/oncegate/internal/ids/filling/refill"
	"github.com/oncegate/oncegate/internal/kafka/kafkaid"
)

// This file reads the entries of ids, and changes nothing.

// readEntries returns the value of each name, or "" for one that is not set.
func (s *backend) readEntries(ctx context.Context, to pipeliner, names []string) ([]string, error) {
	_, isCluster := s.client().(*redis.ClusterClient) // it refuses a command with several hash slots
	if generation := s.generation.Load(); !isCluster && len(names) > 1 && s.refusesMGET.Load() != generation+1 {
		cmds, err := s.exec(ctx, to, func(pipe redis.Pipeliner) {
			for some := range slices.Chunk(names, maxGroup) {
				pipe.Process(ctx, &group{Cmder: redis.NewStringSliceCmd(ctx, withNames("mget", some)...), ids: len(some)})
			}
		})
		entries := make([]string, 0, len(names))
		for _, cmd := range cmds {
			entries = append(entries, cmd.(*group).Cmder.(*redis.StringSliceCmd).Val()...)
		}
		if len(entries) == len(names) || ctx.Err() != nil {
			return entries, cmp.Or(err, ctx.Err())
		}
		s.refusesMGET.Store(generation + 1) // also if it hangs up. If that was an outage, the generation ends
		if err != nil && !isReply(err) {
			return nil, err
		}
	}
	return s.getEach(ctx, to, names)
}

// getEach is readEntries with one GET for each name, which every store allows.
func (s *backend) getEach(ctx context.Context, to pipeliner, names []string) ([]string, error) {
	gets := make([][]any, len(names))
	for i, name := range names {
		gets[i] = []any{"get", name}
	}
	return s.execAll(ctx, to, gets)
}

// LookUp returns what a store holds for some ids, or nil for each that it lacks. It changes nothing.
//
//go:noinline
func LookUp(ctx context.Context, store *Store, wanted []refill.ID) ([]*ids.Held, error) {
	s := store.hidden.(*backend)
	names := make([]string, len(wanted))
	for i, id := range wanted {
		names[i] = nameOf(id.Digest)
	}
	values, err := s.getEach(ctx, s.client(), names) // it is not tried again, and a proxy may hang up on MGET
	all := make([]*ids.Held, len(values))
	for i, value := range values {
		if held, err := parse(value, kafkaid.NoTopicID); err == nil {
			all[i] = &held
		}
	}
	return all, err
}
