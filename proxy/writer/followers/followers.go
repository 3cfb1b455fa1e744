// Package followers knows the partitions whose followers lag. Their batches go with their clients' acks=1; see the writer's
// core. All connections share this, so a program that connects for each message does not wait each time.
//
// Such a batch can vanish with its leader, so that time must end as soon as it can. A write with acks=all would show that the
// followers are back, but hold up its connection until then. So Watch asks for the high watermark instead.
package followers

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/oncegate/oncegate/internal/kafka/kafkaid"
)

// Table has the partitions whose followers lag. The zero value is empty.
type Table struct {
	count atomic.Int32 // of the partitions; mostly it is 0, and no lock is needed

	mu  sync.Mutex
	all map[Leader]map[int32]*lag
}

// Leader stands for those partitions of a topic that one broker leads.
type Leader struct {
	Topic   string
	TopicID kafkaid.TopicID
	Node    int32 // −1 for a bootstrap address
}

type lag struct {
	writtenAt time.Time
	// newest is the offset of the last batch that only the leader may have, or −1. awaited is what it was at the last check.
	newest, awaited int64
	// isReplaced is set if the other brokers have a new leader. What this one still accepts is lost.
	isReplaced bool
}

// keptFor is how long a partition is checked after its last write.
const keptFor = 10 * time.Second

// Lag reports whether a partition's followers lag behind a broker that still leads it.
func (t *Table) Lag(at Leader, partition int32) bool {
	if t.count.Load() == 0 {
		return false
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	l := t.all[at][partition]
	return l != nil && !l.isReplaced
}

// NoteMissed records that a batch with acks=all has failed because of the followers.
func (t *Table) NoteMissed(at Leader, partition int32) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.all == nil {
		t.all = make(map[Leader]map[int32]*lag)
	}
	if t.all[at] == nil {
		t.all[at] = make(map[int32]*lag)
	}
	if t.all[at][partition] == nil {
		t.all[at][partition] = &lag{newest: -1, awaited: -1}
		t.count.Add(1)
	}
	t.all[at][partition].writtenAt = time.Now()
}

// NoteStored records the offset of a batch that only the leader may have.
func (t *Table) NoteStored(at Leader, partition int32, offset int64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if l := t.all[at][partition]; l != nil {
		l.newest, l.writtenAt = max(l.newest, offset), time.Now()
	}
}

func (t *Table) list() map[Leader][]int32 {
	t.mu.Lock()
	defer t.mu.Unlock()
	all := make(map[Leader][]int32)
	for at, partitions := range t.all {
		for partition := range partitions {
			all[at] = append(all[at], partition)
		}
	}
	return all
}

// judge removes the partitions whose followers have all that was written before the last check. It also removes those about
// which the brokers have said nothing, since raised acks cost only a wait.
func (t *Table) judge(at Leader, partitions []int32, seen map[int32]sighting) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, partition := range partitions {
		l := t.all[at][partition]
		s, isSeen := seen[partition]
		hasCaughtUp := l.awaited >= 0 && s.highWatermark > l.awaited
		if !isSeen || hasCaughtUp || time.Since(l.writtenAt) > keptFor {
			delete(t.all[at], partition)
			t.count.Add(-1)
		}
		l.awaited, l.isReplaced = l.newest, s.isReplaced
	}
	if len(t.all[at]) == 0 {
		delete(t.all, at)
	}
}
