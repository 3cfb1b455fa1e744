// Package windows is the table around the core dedup. A window holds the last batches of one idempotent
// producer in one partition. The package holds the locks, and wakes the connections that wait. It does not
// depend on sessions.
package windows

import (
	"slices"
	"sync"

	"github.com/oncegate/oncegate/dedup"
)

// shardCount is the number of parts into which the windows are divided, so that connections
// seldom wait for the same lock. A window always stays in its shard.
const shardCount = 64

// Table holds the windows of all producers. It is safe for concurrent use.
type Table struct {
	shards [shardCount]shard
	wake   func(dedup.Link)
}

// Batch is a batch that has its client's producer id and sequence numbers.
type Batch struct {
	dedup.Batch
	shard *shard // where its window is; set by Submit
}

type shard struct {
	mu    sync.Mutex
	table *dedup.Table
	wake  []dedup.Link // reused memory for the links to wake
	_     [64]byte     // keeps two shards' locks off one cache line
}

// New returns a table without windows. wake tells a connection to submit its waiting batch again.
// It must not block.
func New(opts dedup.Options, wake func(dedup.Link)) *Table {
	w := &Table{wake: wake}
	for i := range w.shards {
		w.shards[i].table = dedup.NewTable(opts)
	}
	return w
}

func (w *Table) shard(k *dedup.Key) *shard {
	h := uint64(k.ProducerID)*0x9e3779b97f4a7c15 ^ uint64(uint32(k.Partition))*0xc2b2ae3d27d4eb4f ^ uint64(k.Topic)*0x165667b19e3779f9
	return &w.shards[h>>(64-6)]
}

// Submit returns the core's verdict on a batch. It must come before Stored, Failed and Lost.
func (w *Table) Submit(b *Batch, now uint32) dedup.Verdict {
	b.shard = w.shard(&b.Key)
	b.shard.mu.Lock()
	defer b.shard.mu.Unlock()
	return b.shard.table.Submit(&b.Batch, now)
}

// Stored records that the broker has stored a batch.
func (w *Table) Stored(b *Batch, offset int64, now uint32) {
	w.report(b, func(t *dedup.Table, wake []dedup.Link) []dedup.Link { return t.Stored(&b.Batch, offset, now, wake) })
}

// Failed records that the broker has answered a batch with an error.
func (w *Table) Failed(b *Batch, code int16, now uint32) {
	w.report(b, func(t *dedup.Table, wake []dedup.Link) []dedup.Link { return t.Failed(&b.Batch, code, now, wake) })
}

// Lost records that a batch will get no response.
func (w *Table) Lost(b *Batch) {
	w.report(b, func(t *dedup.Table, wake []dedup.Link) []dedup.Link { return t.Lost(&b.Batch, wake) })
}

// MayBeStored calls dedup.Table.MayBeStored under the shard's lock.
func (w *Table) MayBeStored(b *Batch) (from int64, ok bool) {
	s := w.shard(&b.Key)
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.table.MayBeStored(&b.Batch)
}

// IsFirst calls dedup.Table.IsFirst under the shard's lock.
func (w *Table) IsFirst(b *Batch) bool {
	s := w.shard(&b.Key)
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.table.IsFirst(&b.Batch)
}

// report passes an event to the core, and wakes the connections that may continue. It wakes them under
// the lock, which is safe because waking never blocks.
func (w *Table) report(b *Batch, event func(*dedup.Table, []dedup.Link) []dedup.Link) {
	s := b.shard
	s.mu.Lock()
	defer s.mu.Unlock()
	s.wake = event(s.table, s.wake[:0])
	for _, link := range s.wake {
		w.wake(link)
	}
}

// Knows reports whether a producer has written to a partition with the client's sequence numbers.
func (w *Table) Knows(k *dedup.Key) bool {
	s := w.shard(k)
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.table.Knows(*k)
}

// Sweep moves idle windows to the cache. It looks at a limited number of windows in each
// shard, so that no request waits long for the lock.
func (w *Table) Sweep(before uint32) {
	const limit = 4096
	for i := range w.shards {
		s := &w.shards[i]
		s.mu.Lock()
		s.table.Sweep(before, limit)
		s.mu.Unlock()
	}
}

// Stats returns the sum of the counters of all shards.
func (w *Table) Stats() (sum dedup.Stats) {
	for i := range w.shards {
		s := &w.shards[i]
		s.mu.Lock()
		one := s.table.Stats()
		s.mu.Unlock()
		sum.Windows += one.Windows
		sum.Hits += one.Hits
		sum.Recalls += one.Recalls
		sum.Misses += one.Misses
		sum.Verified += one.Verified
		for n, count := range one.Occupancy {
			sum.Occupancy[n] += count
		}
	}
	return sum
}

// maxViewsPerShard is how many windows Look returns from each shard.
const maxViewsPerShard = 1024

// Look returns a view of each window. more reports whether it has omitted some.
func (w *Table) Look() (all []dedup.View, more bool) {
	for i := range w.shards {
		all = slices.Grow(all, maxViewsPerShard) // not under the lock
		s := &w.shards[i]
		s.mu.Lock()
		omitted := s.table.Look(maxViewsPerShard, func(v dedup.View) { all = append(all, v) })
		if omitted {
			more = true
		}
		s.mu.Unlock()
	}
	return all, more
}
