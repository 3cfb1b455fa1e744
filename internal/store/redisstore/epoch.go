package redisstore

import (
	"context"
	"sync"
	"sync/atomic"

	"github.com/redis/go-redis/v9"

	"github.com/oncegate/oncegate/internal/ids/filling/refill"
	"github.com/oncegate/oncegate/internal/recent"
)

// An entry that the store lacks proves something only if the store has lost nothing. The epoch changes whenever it may have:
// when a new master answers, after an outage, and when a heartbeat has gone back. A new connection is examined before its
// first command, so the epoch changes before any answer of a new master is used.

// epoch counts the possible losses.
type epoch struct {
	number    atomic.Uint64
	losses    atomic.Uint64 // see refill.Epoch
	heartbeat atomic.Int64  // the last one that a single server has confirmed

	mu      sync.Mutex
	masters recent.Map[string, bool] // by incarnationOf
	hasMet  bool                     // masters is not empty
	missed  int64                    // the last heartbeat that was found missing
}

// noteLoss begins an epoch for another reason than an outage. Whoever sees the new number sees the loss, too.
func (e *epoch) noteLoss() {
	e.losses.Add(1)
	e.number.Add(1)
}

// meet is called for each master that answers. The first one has replaced none, so it shows no loss.
func (e *epoch) meet(incarnation string) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.masters.Min = 1024
	if !e.hasMet {
		e.number.Add(1)
	} else if !e.masters.Has(incarnation) {
		e.noteLoss()
	}
	e.hasMet = true
	e.masters.Put(incarnation, true)
}

// miss is called if a single server lacks a heartbeat that it has confirmed.
func (e *epoch) miss(heartbeat int64) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if heartbeat > e.missed {
		e.missed = heartbeat
		e.noteLoss()
	}
}

// EpochOf returns the store's epoch, and whether the store can be used.
//
//go:noinline
func EpochOf(store *Store) (epoch refill.Epoch, isUp bool) {
	s := store.hidden.(*backend)
	return refill.Epoch{Number: s.epoch.number.Load(), Losses: s.epoch.losses.Load()}, s.down.Load() == nil
}

// watchEpoch is for a pipeline whose answers count only in the current epoch. A server can be emptied without a break of any
// connection, so it adds a command that reads the heartbeat. In a cluster, that would involve each master, and is left to watch.
//
// The result must be called once the pipeline is answered.
func (s *backend) watchEpoch(ctx context.Context, pipe redis.Pipeliner) (check func()) {
	confirmed := s.epoch.heartbeat.Load()
	if confirmed == 0 || s.isNode.Load() {
		return func() {}
	}
	heartbeat := pipe.Get(ctx, s.single.heartbeat)
	return func() {
		if count, _ := heartbeat.Int64(); count < confirmed {
			s.epoch.miss(confirmed)
		}
	}
}
