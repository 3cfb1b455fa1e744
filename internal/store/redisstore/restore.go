package redisstore

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/redis/go-redis/v9"
	"go.uber.org/zap"

	"github.com/oncegate/oncegate/internal/report/notice"
)

// This file gives a master the ids of the near cache that it has lost.
//
// These ids are numbered. Beside its heartbeat, a process keeps a checkpoint on each master: a number below which the master
// has all that belong there. A master loses only its newest writes, and the checkpoint is written after its ids. So a failover
// takes both back, and only the ids from the checkpoint on are sent again. That an id is there says nothing about older ones,
// since another process may have put it back.
//
// Its name is "oncegate:mark:{HEARTBEAT}", which a cluster keeps with the heartbeat. No other process reads it. It begins at 0, and
// is raised only if it exists. So it never speaks for a master that has just been emptied.

// checkpoint is what a process knows of its checkpoint on a master.
type checkpoint struct {
	number    uint64
	writtenAt time.Time
	isStuck   bool   // the master has refused some ids, so it must not pass them
	layout    string // see layoutOf
}

func (sh *shard) nameOfCheckpoint() string { return prefix + "mark:{" + sh.heartbeat + "}" }

// checkpointStep is how many ids are worth a command.
const checkpointStep = 1000

// moveCheckpoint is called after a heartbeat that has found no loss, on its connection. The store had confirmed the ids below
// a number before that heartbeat.
func (s *backend) moveCheckpoint(ctx context.Context, sh *shard, incarnation string, confirmed uint64) error {
	if err := sh.restoring.Acquire(ctx, 1); err != nil {
		return err
	}
	defer sh.restoring.Release(1)
	c := &sh.checkpoint
	isDue := confirmed >= c.number+checkpointStep || c.number > 0 && time.Since(c.writtenAt) > heartbeatTTL/2
	if !isDue || !sh.isRestoredIn(incarnation) {
		return nil
	}
	exists, err := sh.raiseCheckpoint(ctx, sh.conn, confirmed)
	if err == nil && !exists {
		err = sh.resetCheckpoint(ctx, sh.conn)
	}
	return err
}

// raiseCheckpoint records on a master that it has all ids below number, so that they need not be sent again after a
// failover. It never creates the checkpoint: exists is false if the master has none, as after it was emptied.
//
// If the checkpoint is stuck, or the master refuses the command, the old number stays. That is no error: it only means that
// more ids are sent after a failover.
func (sh *shard) raiseCheckpoint(ctx context.Context, conn *redis.Conn, number uint64) (exists bool, err error) {
	c := &sh.checkpoint
	if c.isStuck {
		return true, nil
	}
	exists, err = conn.SetXX(ctx, sh.nameOfCheckpoint(), number, heartbeatTTL).Result()
	if exists {
		c.number, c.writtenAt = number, time.Now()
	}
	return exists || err != nil, ignoreIf(err, isAnswer(err))
}

func (sh *shard) resetCheckpoint(ctx context.Context, conn *redis.Conn) error {
	sh.checkpoint.number = 0
	err := conn.Set(ctx, sh.nameOfCheckpoint(), 0, heartbeatTTL).Err()
	return ignoreIf(err, isAnswer(err))
}

// isRestoredIn reports whether the near cache was restored to the master in this incarnation; see incarnationOf.
func (sh *shard) isRestoredIn(incarnation string) bool {
	restored := sh.incarnation.Load()
	return restored != nil && *restored == incarnation
}

// restore gives a master what it may lack, once in each incarnation (see incarnationOf). The master must accept writes. After a
// failure, the next call goes on from the checkpoint.
func (s *backend) restore(ctx context.Context, sh *shard, conn *redis.Conn, incarnation string) error {
	if err := sh.restoring.Acquire(ctx, 1); err != nil {
		return err
	}
	defer sh.restoring.Release(1)
	if sh.isRestoredIn(incarnation) {
		return nil
	}
	// It has a lane of its own, since the pipelines in all others may be waiting for it.
	p, err := s.enterLane(ctx, newLane(s.timeout()), maxCommands)
	if err != nil {
		return err
	}
	defer p.leave()
	before := sh.incarnation.Load()
	r := restoration{permit: p, shard: sh, conn: conn}
	err = r.restoreAll(ctx)
	if r.missing > 0 {
		s.restored.Add(uint64(r.missing))
		s.lost.Store(true)
		notice.StoreLostIDs.Log(s.cfg.Log, zap.Int("keys", r.missing))
	}
	if err != nil {
		return err
	}
	sh.incarnation.CompareAndSwap(before, &incarnation) // unless noteLoss was called meanwhile
	s.since.Store(0)
	return nil
}

// restoration is one call of restore.
type restoration struct {
	*permit
	*shard
	conn    *redis.Conn
	missing int // the ids that the master has lacked
}

func (r *restoration) restoreAll(ctx context.Context) error {
	all := r.store.nearIDs()
	r.checkpoint.isStuck = false
	if err := r.restoreBarriers(ctx); err != nil { // first, since an id without its barrier could leave a wrong last value
		return err
	}
	layout, err := r.store.layoutOf(ctx, r.conn)
	if err != nil {
		return err
	}
	hasCheckpoint := len(all) >= checkpointStep || !r.checkpoint.writtenAt.IsZero()
	if !hasCheckpoint {
		r.checkpoint.layout = layout
		return r.putBack(ctx, all)
	}
	kept := 0
	if layout == r.checkpoint.layout {
		if kept, err = r.countKept(ctx, all); err != nil {
			return err
		}
	}
	if kept == 0 {
		if err := r.resetCheckpoint(ctx, r.conn); err != nil {
			return err
		}
	}
	r.checkpoint.layout = layout
	for some := range slices.Chunk(all[kept:], checkpointStep) {
		if err := r.putBack(ctx, some); err != nil {
			return err
		}
		if _, err := r.raiseCheckpoint(ctx, r.conn, some[len(some)-1].number+1); err != nil {
			return err
		}
	}
	return nil
}

// countKept returns how many of the oldest ids the master still has.
//
// A service with hidden shards, or one that evicts, can lose ids and keep the checkpoint. So that counts only if a sample of its ids
// is there: the newest, and some of every age.
func (r *restoration) countKept(ctx context.Context, all []nearID) (int, error) {
	answer := r.conn.Get(ctx, r.nameOfCheckpoint())
	if err := answer.Err(); err != nil && !isAnswer(err) {
		return 0, err
	}
	number, _ := answer.Uint64()
	kept, _ := slices.BinarySearchFunc(all, number, func(n nearID, number uint64) int { return cmp.Compare(n.number, number) })
	const newest, older = 1000, 500
	firstNew := max(0, kept-newest)
	sample := slices.Clone(all[firstNew:kept])
	for i := 0; i < firstNew; i += 1 + firstNew/older {
		sample = append(sample, all[i])
	}
	if err := r.putBack(ctx, sample); err != nil || r.missing > 0 {
		return 0, err
	}
	return kept, nil
}

// putBack writes some ids, if the master lacks them.
func (r *restoration) putBack(ctx context.Context, some []nearID) error {
	pipe := r.conn.Pipeline()
	for _, n := range some {
		if left := time.Until(time.UnixMilli(n.until)); left >= time.Millisecond {
			pipe.SetNX(ctx, nameOf(n.id), stored(n.at), left)
		}
	}
	err := r.permit.run(ctx, r.conn, pipe.Cmds())
	for _, cmd := range pipe.Cmds() {
		switch err := cmd.Err(); {
		case cmd.(*redis.BoolCmd).Val():
			r.missing++
		case isAnswer(err) && !isRedirection(err): // a node of a cluster redirects the ids of other nodes
			r.checkpoint.isStuck = true
		}
	}
	return ignoreIf(err, isAnswer(err))
}

// layoutOf returns a text that changes when a hash slot moves, and not when a replica takes over. The ids of such a slot are
// old, but they are among the newest writes of their master. So a checkpoint holds only while the layout is the same.
func (s *backend) layoutOf(ctx context.Context, conn *redis.Conn) (string, error) {
	if _, isCluster := s.client().(*redis.ClusterClient); !isCluster {
		return "", nil
	}
	//lint:ignore SA1019 nodeIDs needs this command already, so each supported cluster has it
	ranges, err := conn.ClusterSlots(ctx).Result()
	if err != nil { // an unknown layout is like no other
		return time.Now().String(), ignoreIf(err, isAnswer(err))
	}
	slices.SortStableFunc(ranges, func(a, b redis.ClusterSlot) int { return cmp.Compare(a.Start, b.Start) })
	var layout []byte
	masters := make(map[string]int) // numbered by their lowest slots
	for _, slots := range ranges {
		if len(slots.Nodes) > 0 {
			id := slots.Nodes[0].ID
			masters[id] = cmp.Or(masters[id], len(masters)+1)
			layout = fmt.Appendln(layout, slots.Start, slots.End, masters[id])
		}
	}
	return string(layout), nil
}
